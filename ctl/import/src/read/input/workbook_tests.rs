//! Tests the limits on workbooks with generated files. Each file is small, and would expand beyond one limit.

use std::io::{Cursor, Write};

use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipWriter};

use super::workbook::Workbook;

const TOO_MANY_CELLS: &str = "exceeds the limit of 5,000,000 cells";
const TOO_MUCH_TEXT: &str = "the text of all cells exceeds the limit of 64 MiB";
const CELL_TOO_LONG: &str = "a cell exceeds the limit of 128 KiB";

/// The number of rows in all sheets, or the error.
fn count_rows(file: &[u8]) -> Result<usize, String> {
    let mut book = Workbook::open(file).map_err(|it| it.to_string())?;
    let names = book.sheet_names().into_iter();
    let rows = names.map(|name| book.read_sheet_rows(&name).map(|rows| rows.len()));
    rows.sum::<Result<_, _>>().map_err(|it| it.to_string())
}

#[track_caller]
fn assert_refused(file: &[u8], expected: &str) {
    let reason = count_rows(file).unwrap_err();
    assert!(reason.contains(expected), "{reason}");
}

fn zip(members: &[(&str, &[u8])]) -> Vec<u8> {
    let options = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in members {
        archive.start_file(*name, options).unwrap();
        archive.write_all(bytes).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

/// A workbook with two equal sheets, and one shared string of `length` bytes.
fn xlsx(length: usize, rows: &str, merges: &str) -> Vec<u8> {
    let relationship = |kind: &str, target: &str| {
        let kind =
            format!("http://schemas.openxmlformats.org/officeDocument/2006/relationships/{kind}");
        format!(
            r#"<Relationships><Relationship Id="r" Type="{kind}" Target="{target}"/></Relationships>"#
        )
    };
    let book = r#"<workbook><sheets><sheet name="a" r:id="r"/><sheet name="b" r:id="r"/></sheets></workbook>"#;
    let sheet = format!(
        "<worksheet><sheetData>{rows}</sheetData><mergeCells>{merges}</mergeCells></worksheet>"
    );
    let strings = format!("<sst><si><t>{}</t></si></sst>", "x".repeat(length));
    zip(&[
        ("xl/sheet.xml", sheet.as_bytes()),
        ("xl/sharedStrings.xml", strings.as_bytes()),
        ("xl/workbook.xml", book.as_bytes()),
        (
            "xl/_rels/workbook.xml.rels",
            relationship("worksheet", "sheet.xml").as_bytes(),
        ),
        (
            "_rels/.rels",
            relationship("officeDocument", "xl/workbook.xml").as_bytes(),
        ),
    ])
}

#[test]
fn the_sheets_of_an_xlsx_file_share_the_limits() {
    let shared = r#"<row><c t="s"><v>0</v></c></row>"#;
    let numbers = |rows| "<row><c><v>1</v></c></row>".repeat(rows);
    let far_cell = |rows| {
        format!(
            r#"{}<row><c r="XFD1048576"><v>1</v></c></row>"#,
            numbers(rows)
        )
    };
    assert_eq!(count_rows(&xlsx(128 << 10, shared, "")), Ok(2));
    assert_refused(&xlsx((128 << 10) + 1, shared, ""), CELL_TOO_LONG);
    assert_refused(&xlsx(100_000, &shared.repeat(400), ""), TOO_MUCH_TEXT);
    let merged = shared.to_owned() + &numbers(400);
    assert_refused(
        &xlsx(100_000, &merged, r#"<mergeCell ref="A1:A999"/>"#),
        TOO_MUCH_TEXT,
    );
    assert_eq!(count_rows(&xlsx(1, &far_cell(151), "")), Ok(304));
    assert_refused(&xlsx(1, &far_cell(152), ""), TOO_MANY_CELLS);
}

#[test]
fn the_declared_size_of_an_archive_is_limited_and_binding() {
    let with_sheet_size = |size: u32| {
        let mut file = xlsx(1, "<row><c><v>1</v></c></row>", "");
        // The sheet is the first member, and both of its headers have its size.
        let central = memchr::memmem::find(&file, b"PK\x01\x02").unwrap();
        for at in [22, central + 24] {
            file[at..at + 4].copy_from_slice(&size.to_le_bytes());
        }
        file
    };
    assert_refused(
        &with_sheet_size(256 << 20),
        "unpacked, the workbook exceeds the limit of 256 MiB",
    );
    assert_refused(&with_sheet_size(10), "larger than its declared");
}

/// A workbook with two equal sheets, each of one repeated row.
fn ods(rows: u32, attributes: &str, content: &str) -> Vec<u8> {
    let sheets = ["a", "b"].map(|name| format!(
        r#"<table:table table:name="{name}"><table:table-row table:number-rows-repeated="{rows}"><table:table-cell {attributes}>{content}</table:table-cell></table:table-row></table:table>"#
    ));
    zip(&[
        (
            "mimetype",
            b"application/vnd.oasis.opendocument.spreadsheet",
        ),
        ("META-INF/manifest.xml", b"<manifest:manifest/>"),
        ("content.xml", sheets.concat().as_bytes()),
    ])
}

#[test]
fn the_repeated_cells_of_an_ods_file_count_before_they_are_expanded() {
    let (text, wide) = (
        r#"office:value-type="string""#,
        r#"table:number-columns-repeated="1000""#,
    );
    let long = "x".repeat(1000);
    assert_eq!(count_rows(&ods(3, text, &long)), Ok(6));
    assert_eq!(count_rows(&ods(1_000_000, wide, "")), Ok(0));
    for (rows, attributes, content, expected) in [
        (2_501, format!("{wide} {text}"), "x", TOO_MANY_CELLS),
        (
            2_501,
            format!(r#"{wide} office:value="1""#),
            "",
            TOO_MANY_CELLS,
        ),
        (
            2_501,
            format!(r#"{wide} table:formula="1""#),
            "",
            TOO_MANY_CELLS,
        ),
        (40_000, text.to_owned(), &long, TOO_MUCH_TEXT),
        (
            40_000,
            text.to_owned(),
            &"&amp;".repeat(1000),
            TOO_MUCH_TEXT,
        ),
        (
            40_000,
            text.to_owned(),
            r#"<text:s text:c="1000"/>"#,
            TOO_MUCH_TEXT,
        ),
        (
            40_000,
            format!(r#"table:formula="{long}""#),
            "",
            TOO_MUCH_TEXT,
        ),
        (1, text.to_owned(), &long.repeat(132), CELL_TOO_LONG),
    ] {
        let error = Workbook::open(&ods(rows, &attributes, content)[..]).err();
        assert!(
            error.unwrap().to_string().contains(expected),
            "{attributes}"
        );
    }
}

/// A workbook whose cells refer to its second shared string. Both strings go on in further records.
fn xls(cells: impl Iterator<Item = (u16, u16)>) -> Vec<u8> {
    let record = |kind: u16, parts: &[&[u8]]| {
        let body = parts.concat();
        let length = u16::try_from(body.len()).unwrap();
        [&kind.to_le_bytes()[..], &length.to_le_bytes(), &body].concat()
    };
    let (begin, end) = (record(0x0809, &[&[0, 6, 5, 0]]), record(0x000a, &[]));
    let strings = [
        // Two wide characters, and one formatting run.
        record(0x00fc, &[&[0; 8], &[2, 0, 9, 1, 0], b"a\0"]),
        record(0x003c, &[&[0], b"b", &[0; 2]]),
        record(
            0x003c,
            &[&[0; 2], &16_000_u16.to_le_bytes(), &[0], &[b'x'; 8_000]],
        ),
        record(0x003c, &[&[0], &[b'x'; 8_000]]),
    ]
    .concat();
    let sheet = |offset: u32| record(0x0085, &[&offset.to_le_bytes(), &[0, 0, 1, 0], b"a"]);
    let globals = |offset| [&begin[..], &sheet(offset), &strings, &end].concat();
    let mut stream = globals(globals(0).len().try_into().unwrap());
    stream.extend(&begin);
    stream.extend(cells.flat_map(|(row, column)| {
        record(
            0x00fd,
            &[
                &row.to_le_bytes(),
                &column.to_le_bytes(),
                &[0, 0, 1, 0, 0, 0],
            ],
        )
    }));
    stream.extend(&end);
    let mut file = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
    file.create_stream("Workbook")
        .unwrap()
        .write_all(&stream)
        .unwrap();
    file.into_inner().into_inner()
}

#[test]
fn the_shared_strings_and_far_cells_of_an_xls_file_count_before_it_is_loaded() {
    let column = |rows| xls((0..rows).map(|row| (row, 0)));
    assert_eq!(count_rows(&column(3)), Ok(3));
    for (file, expected) in [
        (column(4_200), TOO_MUCH_TEXT),
        (xls([(0, 0), (65_535, 255)].into_iter()), TOO_MANY_CELLS),
    ] {
        let reason = Workbook::open(&file[..]).err().unwrap().to_string();
        assert!(reason.contains(expected), "{reason}");
    }
}

/// A workbook with one cell in each row, which refers to a shared string of `length` characters.
fn xlsb(length: u32, rows: u32, column: u32) -> Vec<u8> {
    let record = |kind: u16, parts: &[&[u8]]| {
        let (body, mut header) = (parts.concat(), Vec::new());
        for mut number in [usize::from(kind), body.len()] {
            while number > 0x7f {
                header.push(number.to_le_bytes()[0] | 0x80);
                number >>= 7;
            }
            header.push(number.to_le_bytes()[0]);
        }
        [header, body].concat()
    };
    let text = |length: u32| [&length.to_le_bytes()[..], &b"r\0".repeat(length as usize)].concat();
    let book = [
        record(0x9c, &[&[0; 8], &text(1), &text(1)]),
        record(0x90, &[]),
        record(0x84, &[]),
    ];
    let strings = [
        record(0x9f, &[&[1, 0, 0, 0, 1, 0, 0, 0]]),
        record(0x13, &[&[0], &text(length)]),
    ];
    let mut sheet = vec![record(0x94, &[&[0; 16]]), record(0x91, &[])];
    for row in 0..rows {
        sheet.push(record(0, &[&row.to_le_bytes()]));
        sheet.push(record(7, &[&column.to_le_bytes(), &[0; 8]]));
    }
    sheet.extend([record(0x92, &[]), record(0x82, &[])]);
    let relationships =
        br#"<Relationships><Relationship Id="r" Target="worksheets/s.bin"/></Relationships>"#;
    zip(&[
        ("xl/workbook.bin", &book.concat()),
        ("xl/_rels/workbook.bin.rels", relationships),
        ("xl/sharedStrings.bin", &strings.concat()),
        ("xl/worksheets/s.bin", &sheet.concat()),
    ])
}

#[test]
fn an_xlsb_file_has_the_same_limits() {
    assert_eq!(count_rows(&xlsb(5, 3, 0)), Ok(3));
    assert_refused(&xlsb(132_000, 1, 0), CELL_TOO_LONG);
    assert_refused(&xlsb(100_000, 700, 0), TOO_MUCH_TEXT);
    assert_refused(&xlsb(1, 306, 16_383), TOO_MANY_CELLS);
    assert_refused(&xlsb(1, 1, 16_384), "more than 16384 columns");
}
