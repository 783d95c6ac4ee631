//! Makes the `secret()` calls that a template is certain to make, without waiting for their results.
//!
//! Reads are audited, so a branch that is not taken must read nothing. This module therefore never guesses. It walks the
//! statements, and has the template engine evaluate their expressions. One that fails, as a call for an unread secret
//! does, is *unknown*. Whatever depends on an unknown condition is skipped, and the variables that it may set become
//! unknown. The rendering reads what was missed, and alone decides the output and the errors.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use minijinja::machinery::ast::{BinOpKind, Call, CallArg, Expr, ForLoop, Macro, Stmt};
use minijinja::machinery::{self, CodeGenerator};
use minijinja::value::Object;
use minijinja::{AutoEscape, Environment, Error, ErrorKind, Value};
use parking_lot::Mutex;

use super::{Template, rewrite};

/// Maximum number of statements and expressions that all lookaheads of one rendering visit.
pub(super) const MAX_STEPS: usize = 2_000_000;
/// Maximum nesting of blocks, including those of the macros that are being called.
const MAX_DEPTH: usize = 32;
/// Each lookahead parses the template again, which costs a step for this much text.
const BYTES_PER_STEP: usize = 256;

/// Calls the `secret` function of `environment`, which must fail for an unread secret. Stops when no `steps` remain.
pub(super) fn run(template: &Template, environment: &Environment<'_>, steps: &mut usize) -> Result<(), Error> {
    let root = machinery::parse(&template.text, &template.name, environment.syntax().clone())?;
    // A namespace can be changed from anywhere, also by the statements that are skipped.
    let globals = Scope::from([("namespace".to_owned(), unknown())]);
    let mut lookahead = Lookahead {
        environment,
        variables: Arc::new(Variables(Mutex::new(vec![globals]))),
        macros: Vec::new(),
        steps: steps.saturating_sub(template.text.len() / BYTES_PER_STEP),
        depth: 0,
    };
    lookahead.statement(&root);
    *steps = lookahead.steps;
    Ok(())
}

struct Lookahead<'a> {
    environment: &'a Environment<'a>,
    variables: Arc<Variables>,
    /// The macros of the outermost scope. Others are unknown, because they can use the variables of their scope.
    macros: Vec<&'a Macro<'a>>,
    steps: usize,
    depth: usize,
}

/// Whether the next statement is certain to run.
#[derive(PartialEq, Eq)]
enum Flow {
    Next,
    /// The rest of the loop's body may be skipped.
    MayContinue,
    /// The rest of the loop may be skipped.
    MayBreak,
}

impl<'a> Lookahead<'a> {
    fn block(&mut self, statements: &'a [Stmt<'a>]) -> Flow {
        if self.depth == MAX_DEPTH {
            return self.skip(&[statements]);
        }
        self.depth += 1;
        let flow = statements.iter().map(|statement| self.statement(statement)).find(|flow| *flow != Flow::Next);
        self.depth -= 1;
        match flow {
            None => Flow::Next,
            // The statements that were not visited may break too.
            Some(_) if self.skip(&[statements]) == Flow::MayBreak => Flow::MayBreak,
            Some(flow) => flow,
        }
    }

    fn statement(&mut self, statement: &'a Stmt<'a>) -> Flow {
        if !self.take_step() {
            return Flow::MayBreak;
        }
        match statement {
            Stmt::Template(template) => return self.block(&template.children),
            Stmt::EmitRaw(_) => {}
            Stmt::EmitExpr(emit) => self.explore(&emit.expr),
            Stmt::Set(set) => {
                let value = self.value(&set.expr);
                self.assign(&set.target, value);
            }
            Stmt::IfCond(branch) => {
                return match self.condition(&branch.expr) {
                    Some(true) => self.block(&branch.true_body),
                    Some(false) => self.block(&branch.false_body),
                    None => self.skip(&[&branch.true_body, &branch.false_body]),
                };
            }
            Stmt::ForLoop(each) => return self.for_loop(each),
            Stmt::WithBlock(with) => {
                return self.in_scope(|this| {
                    for (target, expression) in &with.assignments {
                        let value = this.value(expression);
                        this.assign(target, value);
                    }
                    this.block(&with.body)
                });
            }
            Stmt::SetBlock(set) => {
                let flow = self.block(&set.body);
                self.assign(&set.target, None);
                return flow;
            }
            Stmt::FilterBlock(filter) => return self.block(&filter.body),
            // Escaping can change the results of expressions.
            Stmt::AutoEscape(escape) => return self.skip(&[&escape.body]),
            Stmt::Macro(definition) => {
                let is_outermost = self.variables.0.lock().len() == 1;
                self.variables
                    .set(definition.name, is_outermost.then(|| Value::from_object(MacroId(self.macros.len()))));
                self.macros.push(definition);
            }
            Stmt::CallBlock(block) => self.call_macro(&block.call),
            Stmt::Do(statement) => self.call_macro(&statement.call),
            Stmt::Continue(_) => return Flow::MayContinue,
            Stmt::Break(_) => return Flow::MayBreak,
        }
        Flow::Next
    }

    fn for_loop(&mut self, each: &'a ForLoop<'a>) -> Flow {
        let Some(items) = self.items(each) else { return self.skip(&[&each.else_body]) };
        if items.is_empty() {
            return self.block(&each.else_body);
        }
        for (index, item) in items.into_iter().enumerate() {
            let flow = self.in_scope(|this| {
                this.variables.set("loop", Some(Value::from_object(Iteration(index))));
                this.assign(&each.target, Some(item));
                this.block(&each.body)
            });
            if flow == Flow::MayBreak {
                break;
            }
        }
        // After a `break` in the first iteration, the engine may run the `else` block too.
        self.skip(&[&each.else_body])
    }

    /// Returns the items that pass a loop's filter, if all of them are known.
    fn items(&mut self, each: &'a ForLoop<'a>) -> Option<Vec<Value>> {
        let sequence = self.value(&each.iter).filter(|sequence| sequence.as_str().is_none_or(str::is_empty))?;
        let mut items = Vec::new();
        let mut is_complete = true;
        for item in sequence.try_iter().ok()? {
            if !self.take_step() {
                return None;
            }
            let passes = self.in_scope(|this| {
                this.assign(&each.target, Some(item.clone()));
                each.filter_expr.as_ref().map_or(Some(true), |filter| this.condition(filter))
            });
            is_complete &= passes.is_some();
            if passes == Some(true) {
                items.push(item);
            }
        }
        is_complete.then_some(items)
    }

    /// Accounts for statements that may or may not run.
    fn skip(&mut self, blocks: &[&'a [Stmt<'a>]]) -> Flow {
        let mut flow = Flow::Next;
        let mut pending: Vec<_> = blocks.iter().copied().flatten().collect();
        while let Some(statement) = pending.pop() {
            self.take_step();
            match statement {
                Stmt::Set(set) => self.assign(&set.target, None),
                Stmt::SetBlock(set) => {
                    self.assign(&set.target, None);
                    pending.extend(&set.body);
                }
                Stmt::Macro(definition) => self.variables.set(definition.name, None),
                Stmt::IfCond(branch) => {
                    pending.extend(&branch.true_body);
                    pending.extend(&branch.false_body);
                }
                // A loop's body has its own variables and its own `break`.
                Stmt::ForLoop(each) => pending.extend(&each.else_body),
                Stmt::Template(template) => pending.extend(&template.children),
                Stmt::WithBlock(with) => pending.extend(&with.body),
                Stmt::FilterBlock(filter) => pending.extend(&filter.body),
                Stmt::AutoEscape(escape) => pending.extend(&escape.body),
                Stmt::Break(_) => flow = Flow::MayBreak,
                Stmt::Continue(_) if flow == Flow::Next => flow = Flow::MayContinue,
                Stmt::Continue(_) | Stmt::EmitRaw(_) | Stmt::EmitExpr(_) | Stmt::CallBlock(_) | Stmt::Do(_) => {}
            }
        }
        flow
    }

    /// Visits the body of the macro that is called, if it is one.
    fn call_macro(&mut self, call: &'a Call<'a>) {
        let callee = self.evaluate(&call.expr);
        let definition = callee.as_ref().and_then(Value::downcast_object_ref).map(|MacroId(id)| self.macros[*id]);
        let mut scope = Scope::new();
        let mut is_bound = true;
        for (position, argument) in call.args.iter().enumerate() {
            let value = self.value(argument_value(argument));
            let name = match (argument, definition.and_then(|definition| definition.args.get(position))) {
                (CallArg::Pos(_), Some(Expr::Var(parameter))) => Some(parameter.id),
                (CallArg::Kwarg(name, _), _) => Some(*name),
                _ => None,
            };
            is_bound &= name.is_some();
            if let Some(name) = name {
                // An undefined argument would get the parameter's default.
                scope.insert(name.to_owned(), value.filter(|value| !value.is_undefined()).unwrap_or_else(unknown));
            }
        }
        let Some(definition) = definition.filter(|_| is_bound) else { return };

        let without_default = definition.args.len().saturating_sub(definition.defaults.len());
        for (position, parameter) in definition.args.iter().enumerate() {
            let Expr::Var(parameter) = parameter else { return };
            let default = position.checked_sub(without_default).map(|at| &definition.defaults[at]);
            let default = default.map_or(Some(Value::UNDEFINED), Expr::as_const);
            scope.entry(parameter.id.to_owned()).or_insert_with(|| default.unwrap_or_else(unknown));
        }
        scope.insert("caller".to_owned(), unknown());
        // A macro does not see the variables of its caller.
        let callers = self.variables.0.lock().split_off(1);
        self.variables.0.lock().push(scope);
        self.block(&definition.body);
        let mut scopes = self.variables.0.lock();
        scopes.truncate(1);
        scopes.extend(callers);
    }

    fn condition(&mut self, expression: &'a Expr<'a>) -> Option<bool> {
        self.value(expression).filter(|value| !value.is_undefined()).map(|value| value.is_true())
    }

    /// Returns an expression's value, if it is known, and makes its calls.
    fn value(&mut self, expression: &'a Expr<'a>) -> Option<Value> {
        let value = self.evaluate(expression);
        if value.is_none() {
            self.explore(expression);
        }
        value
    }

    /// Makes the calls in the parts of an expression that are certain to be evaluated. The engine would stop at the
    /// first unknown one.
    fn explore(&mut self, expression: &'a Expr<'a>) {
        let mut pending = vec![expression];
        while let Some(expression) = pending.pop().filter(|_| self.take_step()) {
            match expression {
                Expr::Call(call) => {
                    if self.evaluate(expression).is_none() {
                        pending.push(&call.expr);
                        self.call_macro(call);
                    }
                }
                Expr::IfExpr(choice) => match self.condition(&choice.test_expr) {
                    Some(true) => pending.push(&choice.true_expr),
                    Some(false) => pending.extend(&choice.false_expr),
                    None => {}
                },
                Expr::BinOp(operation) if matches!(operation.op, BinOpKind::ScAnd | BinOpKind::ScOr) => {
                    match self.evaluate(&operation.left).filter(|left| !left.is_undefined()) {
                        Some(left) if left.is_true() == matches!(operation.op, BinOpKind::ScOr) => {}
                        Some(_) => pending.push(&operation.right),
                        None => pending.push(&operation.left),
                    }
                }
                _ => pending.extend(operands(expression).into_iter().rev()),
            }
        }
    }

    fn evaluate(&mut self, expression: &'a Expr<'a>) -> Option<Value> {
        if !self.take_step() {
            return None;
        }
        let mut compiler = CodeGenerator::new("", "");
        compiler.compile_expr(expression);
        let (mut program, blocks) = compiler.finish();
        rewrite::apply(&mut program);
        let variables = Value::from_dyn_object(self.variables.clone());
        let mut text = String::new();
        let mut output = machinery::make_string_output(&mut text);
        let (value, _) =
            machinery::eval(self.environment, &program, variables, &blocks, &mut output, AutoEscape::None).ok()?;
        value
    }

    fn assign(&self, target: &Expr<'_>, value: Option<Value>) {
        match target {
            Expr::Var(variable) => self.variables.set(variable.id, value),
            Expr::List(list) => {
                let count = list.items.len();
                let items = value.and_then(|value| Some(value.try_iter().ok()?.take(count + 1).collect::<Vec<_>>()));
                let mut items = items.filter(|items| items.len() == count).into_iter().flatten();
                for target in &list.items {
                    self.assign(target, items.next());
                }
            }
            // The attribute of a namespace.
            _ => {}
        }
    }

    fn in_scope<T>(&mut self, visit: impl FnOnce(&mut Self) -> T) -> T {
        self.variables.0.lock().push(Scope::new());
        let result = visit(self);
        self.variables.0.lock().pop();
        result
    }

    /// Returns false once the steps are used up.
    const fn take_step(&mut self) -> bool {
        self.steps = self.steps.saturating_sub(1);
        self.steps > 0
    }
}

/// Returns the parts of an expression that are evaluated whatever their values are, in order.
fn operands<'a>(expression: &'a Expr<'a>) -> Vec<&'a Expr<'a>> {
    match expression {
        Expr::UnaryOp(operation) => vec![&operation.expr],
        Expr::BinOp(operation) => vec![&operation.left, &operation.right],
        Expr::Compare(chain) => [&chain.expr].into_iter().chain(chain.ops.first().map(|first| &first.expr)).collect(),
        Expr::Slice(slice) => {
            [&slice.expr].into_iter().chain(&slice.start).chain(&slice.stop).chain(&slice.step).collect()
        }
        Expr::Filter(filter) => filter.expr.iter().chain(filter.args.iter().map(argument_value)).collect(),
        Expr::Test(test) => [&test.expr].into_iter().chain(test.args.iter().map(argument_value)).collect(),
        Expr::GetAttr(access) => vec![&access.expr],
        Expr::GetItem(access) => vec![&access.expr, &access.subscript_expr],
        Expr::List(list) => list.items.iter().collect(),
        Expr::Tuple(tuple) => tuple.items.iter().collect(),
        Expr::Map(map) => map.keys.iter().chain(&map.values).collect(),
        Expr::Var(_) | Expr::Const(_) | Expr::IfExpr(_) | Expr::Call(_) => Vec::new(),
    }
}

const fn argument_value<'a>(argument: &'a CallArg<'a>) -> &'a Expr<'a> {
    let (CallArg::Pos(value) | CallArg::Kwarg(_, value) | CallArg::PosSplat(value) | CallArg::KwargSplat(value)) =
        argument;
    value
}

/// Returns a value that fails any expression that uses it.
fn unknown() -> Value {
    Value::from(Error::from(ErrorKind::InvalidOperation))
}

type Scope = BTreeMap<String, Value>;

/// The scopes, outermost first.
struct Variables(Mutex<Vec<Scope>>);

impl Variables {
    fn set(&self, name: &str, value: Option<Value>) {
        if let Some(scope) = self.0.lock().last_mut() {
            scope.insert(name.to_owned(), value.unwrap_or_else(unknown));
        }
    }
}

impl fmt::Debug for Variables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Variables")
    }
}

impl Object for Variables {
    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        let name = name.as_str()?;
        self.0.lock().iter().rev().find_map(|scope| scope.get(name).cloned())
    }
}

/// The value of `loop`, as far as it is known.
#[derive(Debug)]
struct Iteration(usize);

impl Object for Iteration {
    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        Some(match name.as_str()? {
            "index0" => Value::from(self.0),
            "index" => Value::from(self.0 + 1),
            "first" => Value::from(self.0 == 0),
            _ => unknown(),
        })
    }

    fn is_true(self: &Arc<Self>) -> bool {
        true
    }
}

/// The value of a macro: its position in [`Lookahead::macros`].
#[derive(Debug)]
struct MacroId(usize);

impl Object for MacroId {
    fn get_value(self: &Arc<Self>, _: &Value) -> Option<Value> {
        Some(unknown())
    }

    fn is_true(self: &Arc<Self>) -> bool {
        true
    }
}
