//! Loads and navigates the AWS API model that ships with botocore.

use anyhow::{Context, Result};
use serde_json::Value;
use testkit::Cluster;

const PROGRAM: &str = "
import json, sys, botocore.loaders
print(json.dumps(botocore.loaders.Loader().load_service_model(sys.argv[1], 'service-2')))
";

#[derive(Clone)]
pub(super) struct Model(Value);

/// A field of a structure, or the elements of a list of scalars.
pub(super) struct FieldPath<'a> {
    pub(super) steps: Vec<Step<'a>>,
    /// The enclosing structures, outermost first.
    pub(super) within: Vec<&'a Value>,
    pub(super) shape: &'a Value,
    pub(super) required: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step<'a> {
    Member(&'a str),
    Entry,
}

impl FieldPath<'_> {
    /// Returns the dotted field name, such as `Filters.Key`.
    pub(super) fn name(&self) -> String {
        let names = self.steps.iter().filter_map(|step| match step {
            Step::Member(name) => Some(*name),
            Step::Entry => None,
        });
        names.collect::<Vec<_>>().join(".")
    }

    /// Returns the path as AWS errors spell it, such as `filters.1.member.key`. For list elements, returns the path of
    /// the list.
    pub(super) fn path(&self) -> String {
        let mut path = String::new();
        for (number, step) in self.steps.iter().enumerate() {
            match step {
                Step::Member(name) => {
                    let first = name.chars().next().map(|c| c.to_ascii_lowercase());
                    path.extend((!path.is_empty()).then_some('.').into_iter().chain(first));
                    path.push_str(&name[1..]);
                }
                Step::Entry if number + 1 < self.steps.len() => path.push_str(".1.member"),
                Step::Entry => {}
            }
        }
        path
    }

    pub(super) fn is_entries(&self) -> bool {
        self.steps.last() == Some(&Step::Entry)
    }
}

impl Model {
    pub(super) fn read(cluster: &Cluster, service: &str) -> Result<Self> {
        let model = cluster.python(&["-c", PROGRAM, service])?.run()?.json()?;
        anyhow::ensure!(model["operations"].is_object() && model["shapes"].is_object(), "not a model");
        Ok(Self(model))
    }

    /// Returns a copy of the model, modified by `edit`.
    pub(super) fn with(&self, edit: impl FnOnce(&mut Value)) -> Self {
        let mut changed = self.clone();
        edit(&mut changed.0);
        changed
    }

    pub(super) fn operations(&self) -> Vec<&str> {
        let mut names: Vec<&str> =
            self.0["operations"].as_object().into_iter().flatten().map(|(name, _)| name.as_str()).collect();
        names.sort_unstable();
        names
    }

    /// Returns the input shape of an operation.
    pub(super) fn request(&self, operation: &str) -> &Value {
        self.shape(&self.0["operations"][operation]["input"])
    }

    /// Returns the output shape of an operation, or null if it has none.
    pub(super) fn response(&self, operation: &str) -> &Value {
        self.shape(&self.0["operations"][operation]["output"])
    }

    pub(super) fn errors(&self, operation: &str) -> Vec<&str> {
        let errors = self.0["operations"][operation]["errors"].as_array().into_iter().flatten();
        let mut errors: Vec<&str> = errors.filter_map(|error| error["shape"].as_str()).collect();
        errors.sort_unstable();
        errors
    }

    /// Returns whether any operation declares this error.
    pub(super) fn is_modelled(&self, error: &str) -> bool {
        self.operations().iter().any(|operation| self.errors(operation).contains(&error))
    }

    /// Resolves a `{"shape": NAME}` reference.
    pub(super) fn shape(&self, reference: &Value) -> &Value {
        match reference["shape"].as_str() {
            Some(name) => &self.0["shapes"][name],
            None => &Value::Null,
        }
    }

    /// Returns every field of a structure, including those nested in lists and structures.
    pub(super) fn field_paths<'a>(&'a self, structure: &'a Value) -> Vec<FieldPath<'a>> {
        let mut field_paths = Vec::new();
        self.collect(structure, &[], &[], &mut field_paths);
        field_paths
    }

    fn collect<'a>(
        &'a self,
        structure: &'a Value,
        steps: &[Step<'a>],
        within: &[&'a Value],
        field_paths: &mut Vec<FieldPath<'a>>,
    ) {
        let required: Vec<&str> =
            structure["required"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let within = [within, &[structure]].concat();
        for (name, reference) in members(structure) {
            let steps = [steps, &[Step::Member(name)]].concat();
            let shape = self.shape(reference);
            let required = required.contains(&name);
            field_paths.push(FieldPath { steps: steps.clone(), within: within.clone(), shape, required });
            match shape["type"].as_str() {
                Some("structure") => self.collect(shape, &steps, &within, field_paths),
                Some("list") => {
                    let entry = self.shape(&shape["member"]);
                    let steps = [steps.as_slice(), &[Step::Entry]].concat();
                    if entry["type"] == "structure" {
                        self.collect(entry, &steps, &within, field_paths);
                    } else {
                        field_paths.push(FieldPath { steps, within: within.clone(), shape: entry, required: false });
                    }
                }
                _ => {}
            }
        }
    }

    /// Returns the idempotency token fields, which SDKs fill in automatically.
    pub(super) fn tokens<'a>(&self, structure: &'a Value) -> Vec<&'a str> {
        members(structure).filter(|(_, member)| member["idempotencyToken"] == true).map(|(name, _)| name).collect()
    }

    pub(super) fn member<'a>(&'a self, structure: &'a Value, name: &str) -> Result<&'a Value> {
        let reference = structure["members"].get(name).with_context(|| format!("the model has no field {name}"))?;
        Ok(self.shape(reference))
    }
}

/// Returns the fields of a structure with their shape references.
pub(super) fn members(structure: &Value) -> impl Iterator<Item = (&str, &Value)> {
    structure["members"].as_object().into_iter().flatten().map(|(name, reference)| (name.as_str(), reference))
}
