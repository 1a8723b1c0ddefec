//! Expands BIND's `$GENERATE START-STOP[/STEP] OWNER [TTL] [CLASS] TYPE DATA`.

/// The largest `WIDTH` in `${OFFSET,WIDTH}`. A wider number would not fit into a DNS name.
const WIDTH_MAX: usize = 255;

/// Parses `START-STOP[/STEP]`, and returns the numbers of that range.
pub(super) fn parse_range(word: &str) -> Option<impl ExactSizeIterator<Item = u32> + use<>> {
    let (bounds, step) = word.split_once('/').unwrap_or((word, "1"));
    let (start, last) = bounds.split_once('-')?;
    let (start, last): (u32, u32) = (start.parse().ok()?, last.parse().ok()?);
    let step = step
        .parse()
        .ok()
        .filter(|step| *step > 0 && start <= last)?;
    Some((start..last.checked_add(1)?).step_by(step))
}

/// Replaces each `$` and `${OFFSET[,WIDTH[,BASE]]}` with the number.
pub(super) fn substitute(template: &str, number: u32) -> Option<String> {
    let (mut text, mut characters) = (String::new(), template.chars());
    while let Some(character) = characters.next() {
        match (character, characters.as_str()) {
            ('\\', _) => text.extend(['\\', characters.next()?]),
            ('$', rest) if rest.starts_with('$') => text.extend(['\\', characters.next()?]),
            ('$', rest) if rest.starts_with('{') => {
                let (modifiers, rest) = rest[1..].split_once('}')?;
                text += &format_number(number, modifiers)?;
                characters = rest.chars();
            }
            ('$', _) => text += &number.to_string(),
            _ => text.push(character),
        }
    }
    Some(text)
}

fn format_number(number: u32, modifiers: &str) -> Option<String> {
    let mut modifiers = modifiers.split(',');
    let number = number.checked_add_signed(modifiers.next()?.parse().ok()?)?;
    let width = modifiers.next().unwrap_or("0").parse().ok();
    let width: usize = width.filter(|width| *width <= WIDTH_MAX)?;
    Some(match modifiers.next().unwrap_or("d") {
        "d" => format!("{number:0width$}"),
        "o" => format!("{number:0width$o}"),
        "x" => format!("{number:0width$x}"),
        "X" => format!("{number:0width$X}"),
        // The nibble format writes the hexadecimal digits in reverse order, each as a label. The width includes the
        // dots.
        "n" | "N" => {
            let digits = format!("{number:0count$x}", count = width.div_ceil(2));
            let labels = digits.chars().rev().flat_map(|digit| [digit, '.']);
            labels.take(width.max(digits.len() * 2 - 1)).collect()
        }
        _ => return None,
    })
}
