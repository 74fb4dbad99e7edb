//! Parses an expression, resolves its names, and refuses everything outside the subset.

use cel::common::ast::{CallExpr, EntryExpr, Expr, IdedExpr, LiteralValue, MapExpr, operators};
use regex::bytes::{Regex, RegexBuilder};

use crate::functions::{FUNCTIONS, HAS, METHODS, OPERATORS};
use crate::value::Val;

const EXPRESSION_MAX_BYTES: usize = 4_096;
/// Maximum depth of the tree, which bounds the interpreter's stack. The parser also applies it to nested brackets.
const DEPTH_MAX: u16 = 64;
const NESTED_LOOPS_MAX: usize = 3;
const REGEX_MAX_BYTES: usize = 64 << 10;
/// The parser recurses once per operator of a chain such as `1+1+1`. Only the touched pages take memory.
const PARSER_STACK_BYTES: usize = 128 << 20;
const SUBSET: &str = "docs/reference/api.md lists the supported CEL";

/// A compiled expression.
#[derive(Debug)]
pub enum Node {
    Constant(Val),
    /// An input, a variable or a loop's item, by its position among the names.
    Name(usize),
    List(Vec<Node>),
    Map(Vec<(Node, Node)>),
    /// `||` if `decisive` is true, else `&&`.
    Logic {
        decisive: bool,
        terms: Vec<Node>,
    },
    Conditional(Box<[Node; 3]>),
    /// An operator or a function. The receiver of a method is its first argument.
    Call(&'static str, Vec<Node>),
    Search(Search, Box<Node>, Regex),
    Loop {
        kind: Loop,
        range: Box<Node>,
        body: Box<Node>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loop {
    All,
    Exists,
    ExistsOne,
    Filter,
    Map,
}

/// A method whose argument is a regular expression.
#[derive(Clone, Copy, Debug)]
pub enum Search {
    Matches,
    Find,
    FindAll,
}

struct Compiler {
    names: Vec<String>,
    depth: u16,
    loops: usize,
    allows_decimals: bool,
}

/// Compiles an expression that may use `names`. A variable's name is `variables.NAME`.
///
/// # Errors
/// The reason, for the author of the expression.
pub fn compile(text: &str, names: &[String]) -> Result<Node, String> {
    compile_as(text, names, false)
}

/// Like [`compile`], and also takes numbers with a fraction, which can be compared.
///
/// # Errors
/// The reason, for the author of the expression.
pub fn compile_with_decimals(text: &str, names: &[String]) -> Result<Node, String> {
    compile_as(text, names, true)
}

fn compile_as(text: &str, names: &[String], allows_decimals: bool) -> Result<Node, String> {
    if text.len() > EXPRESSION_MAX_BYTES {
        return Err(format!("it has more than {EXPRESSION_MAX_BYTES} bytes; move parts to spec.variables"));
    }
    let parse = || {
        // This environment has no macros, so `all` and `has` stay plain calls.
        let parser = cel::Env::default().parser().max_recursion_depth(DEPTH_MAX);
        let tree = parser.parse(text).map_err(|found| match found.errors.first() {
            Some(error) if error.pos.0 > 0 => {
                format!("line {}, column {}: {}", error.pos.0, error.pos.1, error.msg)
            }
            _ => "it is malformed or nested too deeply".to_owned(),
        })?;
        Compiler { names: names.to_vec(), depth: 0, loops: 0, allows_decimals }.node(&tree)
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(PARSER_STACK_BYTES).spawn_scoped(scope, parse);
        let thread = thread.map_err(|error| format!("the parser did not start: {error}"))?;
        thread.join().unwrap_or_else(|_| Err("it is malformed".to_owned()))
    })
}

impl Compiler {
    fn node(&mut self, tree: &IdedExpr) -> Result<Node, String> {
        if self.depth == DEPTH_MAX {
            return Err(format!("it has more than {DEPTH_MAX} levels; move parts to spec.variables"));
        }
        self.depth += 1;
        let node = match &tree.expr {
            Expr::Literal(LiteralValue::Double(number)) if self.allows_decimals => {
                Node::Constant(Val::number(&format!("{:e}", number.inner())).ok_or("a number is too large")?)
            }
            Expr::Literal(literal) => Node::Constant(constant(literal)?),
            Expr::Ident(name) => self.name(name)?,
            Expr::Select(select) if self.is_variables(&select.operand) => self.variable(&select.field)?,
            Expr::Select(select) => self.field(operators::INDEX, &select.operand, &select.field)?,
            Expr::List(list) if list.optional_indices.is_empty() => Node::List(self.nodes(&list.elements)?),
            Expr::Map(map) => self.map(map)?,
            Expr::Call(call) => self.call(call)?,
            _ => return Err(format!("messages and optional items are not supported; {SUBSET}")),
        };
        self.depth -= 1;
        Ok(node)
    }

    fn nodes<'a>(&mut self, trees: impl IntoIterator<Item = &'a IdedExpr>) -> Result<Vec<Node>, String> {
        trees.into_iter().map(|tree| self.node(tree)).collect()
    }

    fn name(&self, name: &str) -> Result<Node, String> {
        match self.names.iter().rposition(|known| known == name) {
            Some(position) => Ok(Node::Name(position)),
            None => Err(format!("undeclared reference to '{name}'; use one of {}", self.names.join(", "))),
        }
    }

    /// A loop's item may hide this name.
    fn is_variables(&self, holder: &IdedExpr) -> bool {
        matches!(&holder.expr, Expr::Ident(name) if name == "variables" && !self.names.contains(name))
    }

    fn variable(&self, name: &str) -> Result<Node, String> {
        self.name(&format!("variables.{name}"))
    }

    fn search(&mut self, kind: Search, text: &IdedExpr, pattern: &IdedExpr) -> Result<Node, String> {
        Ok(Node::Search(kind, Box::new(self.node(text)?), regex(pattern)?))
    }

    fn field(&mut self, function: &'static str, holder: &IdedExpr, field: &str) -> Result<Node, String> {
        Ok(Node::Call(function, vec![self.node(holder)?, Node::Constant(Val::text(field))]))
    }

    fn map(&mut self, map: &MapExpr) -> Result<Node, String> {
        let mut entries = Vec::new();
        for entry in &map.entries {
            match &entry.expr {
                EntryExpr::MapEntry(entry) if !entry.optional => {
                    entries.push((self.node(&entry.key)?, self.node(&entry.value)?));
                }
                _ => return Err(format!("optional entries are not supported; {SUBSET}")),
            }
        }
        Ok(Node::Map(entries))
    }

    fn call(&mut self, call: &CallExpr) -> Result<Node, String> {
        let name = call.func_name.as_str();
        match (call.target.as_deref(), name, call.args.as_slice()) {
            (None, operators::LOGICAL_AND | operators::LOGICAL_OR, terms) => {
                Ok(Node::Logic { decisive: name == operators::LOGICAL_OR, terms: self.nodes(terms)? })
            }
            (None, operators::CONDITIONAL, [condition, then, otherwise]) => {
                Ok(Node::Conditional(Box::new([
                    self.node(condition)?,
                    self.node(then)?,
                    self.node(otherwise)?,
                ])))
            }
            // As in Kubernetes, every declared variable is present.
            (None, HAS, [IdedExpr { expr: Expr::Select(select), .. }])
                if self.is_variables(&select.operand) =>
            {
                self.variable(&select.field)?;
                Ok(Node::Constant(Val::Bool(true)))
            }
            (None, HAS, [IdedExpr { expr: Expr::Select(select), .. }]) => {
                self.field(HAS, &select.operand, &select.field)
            }
            (None, HAS, _) => Err("has() takes one field, as in has(object.spec.suspend)".to_owned()),
            (Some(text), "matches", [pattern]) => self.search(Search::Matches, text, pattern),
            (Some(text), "find", [pattern]) => self.search(Search::Find, text, pattern),
            (Some(text), "findAll", [pattern]) => self.search(Search::FindAll, text, pattern),
            (Some(range), "all", [item, body]) => self.each(Loop::All, range, item, body),
            (Some(range), "exists", [item, body]) => self.each(Loop::Exists, range, item, body),
            (Some(range), "exists_one", [item, body]) => self.each(Loop::ExistsOne, range, item, body),
            (Some(range), "filter", [item, body]) => self.each(Loop::Filter, range, item, body),
            (Some(range), "map", [item, body]) => self.each(Loop::Map, range, item, body),
            (receiver, _, arguments) => {
                let function = function(name, receiver.is_some(), arguments.len())?;
                Ok(Node::Call(function, self.nodes(receiver.into_iter().chain(arguments))?))
            }
        }
    }

    fn each(
        &mut self,
        kind: Loop,
        range: &IdedExpr,
        item: &IdedExpr,
        body: &IdedExpr,
    ) -> Result<Node, String> {
        let Expr::Ident(item) = &item.expr else {
            return Err("a loop's first argument must be a name, as in all(c, c.name != '')".to_owned());
        };
        if self.loops == NESTED_LOOPS_MAX {
            return Err(format!(
                "it is too expensive: more than {NESTED_LOOPS_MAX} loops are nested; compute inner lists in spec.variables"
            ));
        }
        let range = Box::new(self.node(range)?);
        self.names.push(item.clone());
        self.loops += 1;
        let body = Box::new(self.node(body)?);
        self.loops -= 1;
        self.names.pop();
        Ok(Node::Loop { kind, range, body })
    }
}

fn function(name: &str, is_method: bool, arguments: usize) -> Result<&'static str, String> {
    if let Some(operator) = OPERATORS.into_iter().find(|operator| *operator == name) {
        return Ok(operator);
    }
    let table = if is_method { METHODS } else { FUNCTIONS };
    match table.iter().find(|(known, count)| *known == name && *count == arguments) {
        Some(&(known, _)) => Ok(known),
        None => Err(format!("'{name}' with {arguments} argument(s) is not supported; {SUBSET}")),
    }
}

fn constant(literal: &LiteralValue) -> Result<Val, String> {
    match literal {
        LiteralValue::Null => Ok(Val::Null),
        LiteralValue::Boolean(flag) => Ok(Val::Bool(*flag.inner())),
        LiteralValue::Int(number) => Ok(Val::Int(*number.inner())),
        LiteralValue::String(text) => Ok(Val::text(text.inner())),
        LiteralValue::Bytes(_) | LiteralValue::Double(_) | LiteralValue::UInt(_) => {
            Err("bytes, doubles and unsigned integers are not supported; use int or quantity('0.5')"
                .to_owned())
        }
    }
}

fn regex(pattern: &IdedExpr) -> Result<Regex, String> {
    let Expr::Literal(LiteralValue::String(pattern)) = &pattern.expr else {
        return Err("the pattern of matches(), find() and findAll() must be a string literal".to_owned());
    };
    // Classes such as `\w` are ASCII in CEL's regular expressions.
    let built = RegexBuilder::new(pattern.inner()).unicode(false).size_limit(REGEX_MAX_BYTES).build();
    built.map_err(|error| {
        let text = error.to_string();
        format!("the pattern is invalid: {}", text.lines().last().unwrap_or_default())
    })
}
