//! Files in code pages are read as meant, by `import` and by `apply`.

use anyhow::{Context, Result};
use encoding_rs::Encoding;
use tempfile::TempDir;

use crate::marks::{shown, start};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_pages_are_read_as_meant() -> Result<()> {
    let (_cluster, terminal) =
        start(&["tenant create t; pool create lan --cidr 10.0.0.0/24"]).await?;
    let directory = TempDir::with_prefix("ipam-encodings-")?;
    for (number, (label, words)) in (1..).zip([
        ("windows-1251", "Принтер в бухгалтерии"),
        ("windows-1250", "Tiskárna v účtárně ve třetím patře"),
        ("windows-1252", "Drucker „Weiß“"),
        ("windows-1252", "côté\u{a0}: imprimante"),
        ("gbk", "财务部三楼的打印机"),
        ("shift_jis", "経理部のプリンター"),
    ]) {
        let encoding = Encoding::for_label(label.as_bytes()).context(label)?;
        let sheet = format!("Name,IP,Description\r\nimport-{number},10.0.0.{number},{words}\r\n");
        let manifest = format!(
            "name: apply-{number}\npool: lan\ncidr: 10.0.0.1{number}\ndescription: \"{words}\"\n"
        );
        for (command, flag, extension, text) in [
            ("import", "", "csv", sheet),
            ("apply", "-f", "yaml", manifest),
        ] {
            let file = directory.path().join(format!("{number}.{extension}"));
            std::fs::write(&file, encoding.encode(&text).0)?;
            let output = terminal.run("t", &format!("{command} {flag} {}", file.display()))?;
            assert_eq!(output.code, 0, "{}", output.stderr);
            // Only the import has `--encoding`.
            assert_eq!(
                output.stderr.contains("--encoding"),
                command == "import",
                "{}",
                output.stderr
            );
            let claim = shown(&terminal, "t", &format!("claim show {command}-{number}"))?;
            let description = claim["description"].as_str().unwrap_or_default();
            assert_eq!(
                description.replace('\u{a0}', " "),
                words.replace('\u{a0}', " ")
            );
        }
    }
    Ok(())
}
