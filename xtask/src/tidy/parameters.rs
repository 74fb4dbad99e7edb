//! Tuple patterns in function parameters, which hide the number and the meaning of a call's arguments.

use super::problem::Problem;
use super::scan;
use super::tree::Tree;

/// Checks the functions of all handwritten files. Closures are exempt.
pub fn check(tree: &Tree) -> Vec<Problem> {
    let text = "tuple pattern as a parameter: use separate parameters, or a struct with named fields";
    let sources = tree.sources.iter().filter(|(_, source)| !source.generated);
    sources
        .flat_map(|(path, source)| {
            tuple_lines(&source.masked).map(move |line| Problem::line(path, line, text))
        })
        .collect()
}

/// The lines of functions that have a tuple pattern among their parameters.
pub fn tuple_lines(masked: &str) -> impl Iterator<Item = usize> {
    scan::words(masked, "fn").filter(|at| has_tuple(&masked[*at..])).map(|at| scan::line_of(masked, at))
}

/// Whether the signature at the start of `code` has a parameter of the form `(..): Type`.
fn has_tuple(code: &str) -> bool {
    let mut end = 0;
    while code.as_bytes().get(end).is_some_and(|byte| !b"{};".contains(byte)) {
        end = if code.as_bytes()[end] == b'(' { scan::closing(code, end) } else { end + 1 };
    }
    let is_pattern = |open: usize| {
        code[..open].trim_end().ends_with(['(', ',', '&'])
            && code[scan::closing(code, open)..].starts_with(": ")
    };
    code.starts_with("fn ") && code[..end].match_indices('(').any(|(open, _)| is_pattern(open))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tuple_patterns_of_functions_are_found() {
        for (source, found) in [
            ("fn f((a, b): (u8, u8)) {}", 1),
            ("fn f<F: Fn(u8)>(x: [u8; 2], S { y }: S,\n &(a, b): &Pair) {}", 1),
            ("fn f(point: (u8, u8)) -> (u8, u8) {}", 0),
            ("fn f(State(state): State<u8>) {}", 0),
            ("fn f() { g(|x, (a, b): Pair| a) }", 0),
        ] {
            assert_eq!(tuple_lines(source).count(), found, "{source}");
        }
    }
}
