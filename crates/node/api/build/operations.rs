//! Generates the tables of unary operations and of streaming methods.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Write;

use protox::prost_reflect::MethodDescriptor;

use crate::Generator;
use crate::names::{aws_service, operation_name, path, table};

impl Generator {
    /// Returns the operations, sorted by AWS service, name and path.
    pub(crate) fn sorted(&self) -> BTreeSet<(Option<&'static str>, String, String)> {
        let key = |(method, _): (MethodDescriptor, _)| (aws_service(&method), operation_name(&method), path(&method));
        self.methods().into_iter().map(key).collect()
    }

    /// Generates the operation table and its index by path.
    pub(crate) fn operations(&mut self) -> Result<(), Box<dyn Error>> {
        let sorted = self.sorted();
        let methods = self.methods().into_iter().map(|(method, _)| (path(&method), method));
        let methods: BTreeMap<String, MethodDescriptor> = methods.collect();
        writeln!(
            self.out,
            "/// All operations, ordered by AWS service and name.\npub const OPERATIONS: &[Operation] = &TABLE;\n\nstatic TABLE: [Operation; {}] = [",
            sorted.len()
        )?;
        for (index, (aws_service, name, path)) in sorted.iter().enumerate() {
            let method = &methods[path];
            let request = table(&method.input());
            let response = table(&method.output());
            write!(
                self.out,
                "Operation {{ name: {name:?}, aws_service: {aws_service:?}, path: {path:?}, index: {index}, "
            )?;
            writeln!(self.out, "request: &messages::{request}, response: &messages::{response}, absent: None }},")?;
        }
        let mut by_path: Vec<usize> = (0..sorted.len()).collect();
        let paths: Vec<&String> = sorted.iter().map(|(_, _, path)| path).collect();
        by_path.sort_by_key(|index| paths[*index]);
        writeln!(
            self.out,
            "];\n\n/// Indexes of the operations, sorted by path.\nstatic BY_PATH: [usize; {}] = {by_path:?};\n",
            sorted.len()
        )?;
        Ok(())
    }

    /// Generates the table of server-streaming methods.
    pub(crate) fn streams(&mut self) -> std::fmt::Result {
        let methods = self.all_methods().into_iter().filter(|(method, _)| method.is_server_streaming());
        let rows = methods.map(|(method, _)| {
            let request = table(&method.input());
            let response = table(&method.output());
            format!(
                "Stream {{ path: {:?}, request: &messages::{request}, response: &messages::{response} }},\n",
                path(&method)
            )
        });
        let rows: Vec<String> = rows.collect();
        let text = "/// Methods with a streaming response.\npub static STREAMS";
        writeln!(self.out, "{text}: [Stream; {}] = [\n{}];\n", rows.len(), rows.concat())
    }
}
