//! The meaning of the subset, its refusals, and its budget.

use serde_json::json;

use crate::{Interpreter, Val, compile};

fn run(text: &str) -> Result<bool, String> {
    let object = json!({
        "name": "Train", "count": 3, "unset": null, "labels": {"a/b": "c"}, "long": "x".repeat(200_000),
        "many": vec![0; 200],
        "containers": [{"image": "ours/a:1", "gpus": "2"}, {"image": "theirs/b", "gpus": "7", "memory": "256Gi"}],
    });
    let node = compile(text, &["object".to_owned()]).map_err(|error| format!("refused: {error}"))?;
    Interpreter::new([Val::of(&object)]).holds(&node).map_err(|error| error.to_string())
}

#[track_caller]
fn assert_fails(text: &str, cause: &str) {
    let result = run(text);
    assert!(result.as_ref().is_err_and(|error| error.contains(cause)), "{text}: {result:?}");
}

#[test]
fn expressions_mean_what_they_mean_in_kubernetes() {
    for text in [
        "1 + 2 * 3 - 8 / 2 % 3 == 6 && -object.count == -3",
        "1 < 2 && 2 <= 2 && 'b' > 'a' && 2 >= 2 && !(2 < 2) && !(1 >= 2) && 1 != 'a'",
        "has(object.name) && !has(object.unset) && object.labels['a/b'] == 'c' && 'a/b' in object.labels",
        "object.count in [1, 3] && [1] + [2] == [1, 2] && {'a': 1}.a == 1 && size(object.labels) == 1",
        "object.?missing.deeper.orValue(4) == 4 && object.labels[?'a/b'].value() == 'c'",
        "!object.containers[?2].hasValue() && !has(object.?missing.deeper)",
        "object.containers.exists(c, c.image.startsWith('ours/')) && object.labels.all(k, k.contains('/'))",
        "!object.containers.all(c, c.image.endsWith(':1')) && [1, 2].exists_one(n, n > 1)",
        "object.containers.map(c, int(c.gpus)).sum() == 9 && [1, 2, 3].filter(n, n != 2) == [1, 3]",
        "[[1]].all(n, n.all(n, n == 1))",
        "'a1b22'.findAll('[0-9]+') == ['1', '22'] && 'a1b22'.find('[0-9]+') == '1' && 'a'.find('[0-9]') == ''",
        "duration('90m') == duration('1h30m') && duration('59s') < duration('1m')",
        "object.name.lowerAscii() + ' a '.trim().upperAscii() == 'trainA' && 'é'.size() == 1",
        "'a//b'.split('/').join('-') == 'a--b' && 'ab'.split('') == ['a', 'b'] && string(12) == '12'",
        "object.containers[0].image.matches('^[a-z]+/a:[0-9]$') && !'ab'.matches('^b')",
        "quantity(object.containers[1].memory).isGreaterThan(quantity('256G')) && !isQuantity('40GB')",
        "quantity('500m').add(quantity('1500m')).sub(1).asInteger() == 1 && quantity('1k') == quantity('1000')",
        "quantity('1').compareTo(quantity('2')) == -1 && quantity('1').isLessThan(quantity('2'))",
        "object.count == 3 ? true : object.missing",
        // A decisive term outweighs an error, in any order.
        "(object.missing || true) && !(object.missing && false) && object.containers.exists(c, c.memory != '')",
    ] {
        assert_eq!(run(text), Ok(true), "{text}");
    }
}

#[test]
fn failures_name_their_cause() {
    for (text, cause) in [
        ("object.missing || false", "no such key: missing"),
        ("object.containers[2].gpus == ''", "index out of bounds"),
        ("object.name > 1", "no such overload: _>_(string, int)"),
        ("object.name", "expected bool, found string"),
        ("1 / 0 == 1", "division by zero"),
        ("9223372036854775807 + 1 == 0", "integer overflow"),
        ("quantity('40GB') == quantity('1')", "is no quantity"),
        ("quantity('0.5').asInteger() == 0", "is no integer"),
        ("object.count.all(n, true)", "a loop needs a list or a map"),
    ] {
        assert_fails(text, cause);
    }
}

#[test]
fn wrong_and_expensive_expressions_are_refused() {
    for (text, cause) in [
        ("object.name ==", "refused: line 1, column"),
        ("objet.name == ''", "refused: undeclared reference to 'objet'; use one of object"),
        ("variables.later", "refused: undeclared reference to 'variables.later'"),
        ("[1].all(n, true) && n == 1", "refused: undeclared reference to 'n'"),
        ("object.name.startswith('a')", "refused: 'startswith' with 1 argument(s) is not supported"),
        ("size(1, 2) == 1", "refused: 'size' with 2 argument(s)"),
        ("object.count < 0.5", "refused: bytes, doubles"),
        ("has(object)", "refused: has() takes one field"),
        (
            "'a'.matches(object.name)",
            "refused: the pattern of matches(), find() and findAll() must be a string literal",
        ),
        ("'a'.matches('(')", "refused: the pattern is invalid"),
        ("'a'.matches('(a{1000}){1000}')", "refused: the pattern is invalid"),
        ("[1].all(a, [1].all(b, [1].all(c, [1].all(d, true))))", "refused: it is too expensive"),
        (&*format!("{}true{}", "(".repeat(100), ")".repeat(100)), "refused: "),
        (&*format!("1{} == 0", "+1".repeat(500)), "refused: "),
        (&*format!("'{}' == ''", "a".repeat(5_000)), "refused: it has more than 4096 bytes"),
    ] {
        assert_fails(text, cause);
    }
}

#[test]
fn long_chains_and_deep_brackets_are_within_the_limit() {
    let chain = format!("1{} == 61", " + 1".repeat(60));
    let brackets = format!("{}true{}", "(".repeat(60), ")".repeat(60));
    let mixed = format!("{}1{} == 1", "[true ? {'': (".repeat(10), ")}[''] : 0][0]".repeat(10));
    for text in [chain, brackets, mixed] {
        assert_eq!(run(&text), Ok(true), "{text}");
    }
}

#[test]
fn evaluation_ends_when_the_budget_is_spent() {
    for text in [
        "object.many.all(a, object.many.all(b, a == b))",
        "object.many.all(a, object.many.all(b, a == b)) || true",
        "object.many.all(n, !object.long.contains('y'))",
        "object.long.matches('y')",
        "object.long.split('').size() > 0",
        "object.many.map(n, '').join(object.long) != ''",
        &*format!("[1]{}.size() == 1", ".map(x, [x, x])".repeat(20)),
        &*format!("[object.name]{}.size() == 1", ".map(x, x + x)".repeat(22)),
    ] {
        assert_fails(text, "needs more than 100000 steps");
    }
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_without_a_budget_is_caught() {
    let test: fn() = evaluation_ends_when_the_budget_is_spent;
    muster_model::mutants::assert_each_is_caught(&[("policies_have_no_budget", test)]);
}
