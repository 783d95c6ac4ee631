//! Registers the template engine's own filters, tests and functions, so that none of them accepts a missing value.

use std::sync::LazyLock;

use minijinja::value::{Rest, ValueKind, ValueOrKwargs};
use minijinja::{Environment, Error, ErrorKind, State, Value, filters, functions};

use super::filters::UNREPRESENTABLE;
use super::printer::Printer;
use super::value::{Json, prefer_text};

/// Maximum number of nested values in the arguments of one call. A namespace can contain itself.
const MAX_NESTED_VALUES: usize = 1_000_000;
/// Tests that may be asked about a missing value.
const TYPE_TESTS: &str = "defined undefined none safe escaped boolean number integer int float string sequence iterable \
                          mapping true false filter test";
pub(super) const VALUE_TESTS: &str = "odd even divisibleby startingwith endingwith lower upper sameas eq equalto == ne != \
                                      lt lessthan < le <= gt greaterthan > ge >= in";

static ENGINE: LazyLock<Environment<'static>> = LazyLock::new(Environment::new);

/// What a filter or function accepts.
#[derive(Clone, Copy)]
pub(super) enum Input {
    /// The first argument is converted to the text that it would print as.
    Text,
    Complete,
    /// Elements may be missing, as in `select("defined")`. Whatever consumes the result checks them.
    Sparse,
}

macro_rules! table {
    ($module:ident: $($input:ident [$($name:ident)+])+) => {
        vec![$($((stringify!($name), Input::$input, Value::from_function($module::$name))),+),+]
    };
}

pub(super) fn filters() -> Vec<(&'static str, Input, Value)> {
    let mut all = table!(filters:
        Text [safe escape lower upper title capitalize replace trim split lines string indent]
        Complete [length dictsort items reverse round abs int float attr first last min max sort list bool batch slice]
        Complete [sum groupby unique chain zip pprint format]
        Sparse [select reject selectattr rejectattr map]
    );
    all.push(("e", Input::Text, Value::from_function(filters::escape)));
    all.push(("count", Input::Complete, Value::from_function(filters::length)));
    all
}

pub(super) fn register(environment: &mut Environment<'_>, printer: &Printer) {
    for (name, input, filter) in filters() {
        environment.add_filter(name, strict(input, filter, printer.clone()));
    }
    for (name, input, function) in table!(functions: Complete [range dict namespace]) {
        environment.add_function(name, strict(input, function, printer.clone()));
    }
    environment.add_filter("default", filters::default);
    environment.add_filter("d", filters::default);
    for (names, is_strict) in [(TYPE_TESTS, false), (VALUE_TESTS, true)] {
        for name in names.split(' ') {
            environment.add_test(name, move |arguments: Rest<Value>| {
                if is_strict {
                    ensure_defined(&arguments, Input::Complete)?;
                }
                if matches!(name, "startingwith" | "endingwith") {
                    ensure_single_pattern(&arguments)?;
                }
                ENGINE.empty_state().perform_test(name, &arguments)
            });
        }
    }
    environment.set_unknown_method_callback(python_method);
}

fn strict(
    input: Input,
    function: Value,
    printer: Printer,
) -> impl Fn(&mut State<'_, '_>, Rest<ValueOrKwargs>) -> Result<Value, Error> {
    move |state, arguments| {
        let mut arguments = arguments.into_values();
        ensure_defined(&arguments, input)?;
        if let (Input::Complete, [elements, .., options]) = (input, &arguments[..]) {
            ensure_attribute(elements, options)?;
        }
        if matches!(input, Input::Text) {
            ensure_single_pattern(&arguments)?;
        }
        if let (Input::Text, [first, ..]) = (input, &mut arguments[..]) {
            *first = if first.kind() == ValueKind::String {
                printer.filter_input(first)
            } else {
                printer.text(first)?.into()
            };
        }
        function.call(state, &arguments)
    }
}

fn ensure_defined(arguments: &[Value], input: Input) -> Result<(), Error> {
    let mut pending = arguments.to_vec();
    let mut budget = MAX_NESTED_VALUES;
    while let Some(value) = pending.pop() {
        let before = pending.len();
        match value.kind() {
            ValueKind::Undefined => return Err(ErrorKind::UndefinedError.into()),
            _ if matches!(input, Input::Sparse) || value.downcast_object_ref::<Json>().is_some() => {}
            ValueKind::Seq | ValueKind::Iterable => pending.extend(value.try_iter()?.take(budget + 1)),
            ValueKind::Map => pending.extend(value.try_iter()?.filter_map(|key| value.get_item(&key).ok())),
            _ => {}
        }
        budget = budget.checked_sub(pending.len() - before).ok_or(ErrorKind::OutOfFuel)?;
    }
    Ok(())
}

/// Rejects a collection as the text to search for. The engine would search for its printed form.
fn ensure_single_pattern(arguments: &[Value]) -> Result<(), Error> {
    match arguments.get(1).filter(|pattern| !pattern.is_kwargs()).map(Value::kind) {
        Some(ValueKind::Seq | ValueKind::Iterable | ValueKind::Map) => {
            Err(Error::new(UNREPRESENTABLE, "the argument must be one string, not a list, tuple or map"))
        }
        _ => Ok(()),
    }
}

/// Checks that every element has the attribute that the options of a filter such as `sort` or `unique` name.
fn ensure_attribute(elements: &Value, options: &Value) -> Result<(), Error> {
    if !options.is_kwargs() || !options.get_attr("default")?.is_undefined() {
        return Ok(());
    }
    let attribute = options.get_attr("attribute")?;
    let step = |value: Value, key: &str| value.get_item(&key.parse::<i64>().map_or_else(|_| key.into(), Value::from));
    for path in attribute.as_str().into_iter().flat_map(|paths| paths.split(',')) {
        for element in elements.try_iter()? {
            if path.trim().split('.').try_fold(element, step)?.is_undefined() {
                return Err(ErrorKind::UndefinedError.into());
            }
        }
    }
    Ok(())
}

/// Provides the methods of Python's dictionaries and strings that Jinja templates commonly use.
fn python_method(state: &mut State<'_, '_>, value: &Value, method: &str, rest: &[Value]) -> Result<Value, Error> {
    let value = &prefer_text(value);
    let arguments = [std::slice::from_ref(value), rest].concat();
    match (value.kind(), method, rest) {
        (ValueKind::Map, "items", [])
        | (ValueKind::String, "lower" | "upper" | "title" | "capitalize" | "replace", _) => {
            state.apply_filter(method, &arguments)
        }
        (ValueKind::Map, "keys", []) => state.apply_filter("list", &arguments),
        (ValueKind::Map, "values", []) => {
            value.try_iter()?.map(|key| value.get_item(&key)).collect::<Result<Vec<_>, _>>().map(Value::from)
        }
        (ValueKind::Map, "get", [key]) => value.get_item(key),
        (ValueKind::Map, "get", [key, fallback]) => {
            state.apply_filter("default", &[value.get_item(key)?, fallback.clone()])
        }
        (ValueKind::String, "strip", _) => state.apply_filter("trim", &arguments),
        (ValueKind::String, "split", _) => state.apply_filter("split", &arguments),
        (ValueKind::String, "splitlines", []) => state.apply_filter("lines", &arguments),
        (ValueKind::String, "join", [elements]) => state.apply_filter("join", &[elements.clone(), value.clone()]),
        (ValueKind::String, "startswith", _) => state.perform_test("startingwith", &arguments).map(Value::from),
        (ValueKind::String, "endswith", _) => state.perform_test("endingwith", &arguments).map(Value::from),
        _ => Err(ErrorKind::UnknownMethod.into()),
    }
}
