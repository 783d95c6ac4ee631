//! Extracts fenced code blocks, and the commands in them, from Markdown.

/// A fenced code block.
#[derive(Debug)]
pub(super) struct Block {
    /// The nearest preceding heading.
    pub(super) heading: String,
    /// The paragraph immediately before the block.
    pub(super) paragraph: String,
    /// The language tag after the opening fence.
    pub(super) language: String,
    pub(super) text: String,
}

impl Block {
    /// Returns the name of the file that the block shows: the last file name in backticks in the preceding paragraph.
    pub(super) fn file(&self) -> Option<&str> {
        let code = self.paragraph.split('`').skip(1).step_by(2);
        code.filter(|code| code.contains('.') && !code.contains(' ')).last()
    }

    /// Returns the commands in a console block.
    pub(super) fn commands(&self) -> Vec<Command> {
        let mut commands: Vec<Command> = Vec::new();
        let mut lines = self.text.lines();
        while let Some(line) = lines.next() {
            let Some(start) = line.strip_prefix("$ ") else {
                let command = commands.last_mut().expect("output must follow a command");
                command.output.push_str(line);
                command.output.push('\n');
                continue;
            };
            let mut text = start.to_owned();
            let plain = loop {
                if let Some(plain) = plain(&text) {
                    break plain;
                }
                let next = lines.next().unwrap_or_else(|| panic!("unterminated command: {text}"));
                text = format!("{text}\n{next}");
            };
            commands.push(Command { text, plain, output: String::new() });
        }
        commands
    }
}

/// A command in a console block.
#[derive(Debug)]
pub(super) struct Command {
    /// The verbatim text.
    pub(super) text: String,
    /// The text on one line, without its comment.
    pub(super) plain: String,
    /// The output that the page shows.
    pub(super) output: String,
}

/// Returns the code blocks of a page, in order.
pub(super) fn blocks(page: &str) -> Vec<Block> {
    let mut blocks = Vec::new();
    let mut heading = String::new();
    let mut paragraph = String::new();
    let mut is_over = false;
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(language) = line.trim_start().strip_prefix("```") {
            let indent = line.len() - line.trim_start().len();
            let inside = lines.by_ref().take_while(|line| line.trim() != "```");
            let text = inside.map(|line| format!("{}\n", line.get(indent..).unwrap_or_default())).collect();
            let heading = heading.clone();
            let paragraph = std::mem::take(&mut paragraph);
            blocks.push(Block { heading, paragraph, language: language.to_owned(), text });
        } else if line.starts_with('#') {
            line.trim_start_matches('#').trim().clone_into(&mut heading);
        } else if line.is_empty() {
            is_over = true;
        } else {
            if std::mem::take(&mut is_over) {
                paragraph.clear();
            }
            paragraph = format!("{paragraph} {line}");
        }
    }
    blocks
}

/// Joins a command into one line and strips its comment. Returns `None` if it continues on the next line.
fn plain(text: &str) -> Option<String> {
    let mut plain = String::new();
    let mut quote = None;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (None, '\'' | '"') => quote = Some(c),
            (None | Some('"'), '\\') => match chars.next()? {
                '\n' => continue,
                next => {
                    plain.extend([c, next]);
                    continue;
                }
            },
            (None, '#') if plain.is_empty() || plain.ends_with(char::is_whitespace) => {
                while chars.next_if(|c| *c != '\n').is_some() {}
                continue;
            }
            _ => {}
        }
        plain.push(c);
    }
    let plain = plain.split_whitespace().collect::<Vec<_>>().join(" ");
    quote.is_none().then_some(plain)
}

#[test]
fn commands_follow_shell_syntax() {
    let page = "# One\nSave it as `a/b.py`:\n\n```python\nx\n```\n\n## Two\n\nText.\nMore.\n\n```console\n\
                $ a 'b\n  c' \\\n    d   # it's a comment\nout # put\n  more\n$ e \"f'\" # g\n```\n* a list\n\n  ```toml\n  [x]\n  ```\n";
    let blocks = blocks(page);
    let [python, console, toml] = blocks.as_slice() else { panic!("{blocks:#?}") };
    assert_eq!((python.file(), python.heading.as_str(), python.text.as_str()), (Some("a/b.py"), "One", "x\n"));
    assert_eq!((toml.text.as_str(), toml.file()), ("[x]\n", None));
    let commands = console.commands();
    let read: Vec<_> = commands.iter().map(|command| (command.plain.as_str(), command.output.as_str())).collect();
    assert_eq!(read, [("a 'b c' d", "out # put\n  more\n"), ("e \"f'\"", "")]);
    assert_eq!(commands[0].text, "a 'b\n  c' \\\n    d   # it's a comment");
}
