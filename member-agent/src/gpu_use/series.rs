//! Parses one line of Prometheus' text format. Pure.

/// The longest name of a pod, namespace or GPU.
const NAME_MAX: usize = 253;

/// One line, without the metric's name.
pub(super) struct Series<'a> {
    labels: Vec<(&'a str, &'a str)>,
    pub(super) value: f64,
    pub(super) at_ms: Option<u64>,
}

impl<'a> Series<'a> {
    /// Parses what follows the opening brace. Escapes stay, since no name that matters has any.
    pub(super) fn parse(mut rest: &'a str) -> Option<Series<'a>> {
        let mut labels = Vec::new();
        let numbers = loop {
            rest = rest.trim_start_matches([',', ' ']);
            if let Some(numbers) = rest.strip_prefix('}') {
                break numbers;
            }
            let (name, quoted) = rest.split_once("=\"")?;
            let end = closing_quote(quoted)?;
            labels.push((name, &quoted[..end]));
            rest = &quoted[end + 1..];
        };
        let mut numbers = numbers.split_ascii_whitespace();
        let value = numbers.next()?.parse().ok()?;
        let at_ms = numbers.next().map(str::parse).transpose().ok()?;
        Some(Series { labels, value, at_ms })
    }

    /// Returns the label with one of these names. An empty label is a missing one.
    pub(super) fn label(&self, names: &[&str]) -> Option<&'a str> {
        let is_it = |name: &str, value: &str| names.contains(&name) && (1..=NAME_MAX).contains(&value.len());
        self.labels.iter().find(|(name, value)| is_it(name, value)).map(|(_, value)| *value)
    }
}

fn closing_quote(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (position, byte) in text.bytes().enumerate() {
        if byte == b'"' && !is_escaped {
            return Some(position);
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    None
}
