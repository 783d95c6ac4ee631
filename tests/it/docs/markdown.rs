//! The examples of a page: its fenced blocks, and the commands in them.

/// A fenced block.
#[derive(Debug)]
pub(super) struct Block {
    /// The heading above it.
    pub(super) heading: String,
    /// The paragraph right before it.
    pub(super) paragraph: String,
    /// The word behind the fence.
    pub(super) language: String,
    pub(super) text: String,
}

impl Block {
    /// The file that the paragraph names last, between backticks: the one that the block shows.
    pub(super) fn file(&self) -> Option<&str> {
        let code = self.paragraph.split('`').skip(1).step_by(2);
        code.filter(|code| code.contains('.') && !code.contains(' ')).last()
    }

    /// The commands of a block that shows a terminal.
    pub(super) fn commands(&self) -> Vec<Command> {
        let mut commands: Vec<Command> = Vec::new();
        let mut lines = self.text.lines();
        while let Some(line) = lines.next() {
            let Some(start) = line.strip_prefix("$ ") else {
                let command = commands.last_mut().expect("output stands below its command");
                command.output.push_str(line);
                command.output.push('\n');
                continue;
            };
            let mut text = start.to_owned();
            let plain = loop {
                if let Some(plain) = plain(&text) {
                    break plain;
                }
                let next = lines.next().unwrap_or_else(|| panic!("a command without an end: {text}"));
                text = format!("{text}\n{next}");
            };
            commands.push(Command { text, plain, output: String::new() });
        }
        commands
    }
}

/// A command that a page shows.
#[derive(Debug)]
pub(super) struct Command {
    /// As it stands there.
    pub(super) text: String,
    /// In one line, without its comment.
    pub(super) plain: String,
    /// The lines that the page shows below it.
    pub(super) output: String,
}

/// The blocks of a page, in its order.
pub(super) fn blocks(page: &str) -> Vec<Block> {
    let (mut blocks, mut heading, mut paragraph, mut is_over) = (Vec::new(), String::new(), String::new(), false);
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(language) = line.trim_start().strip_prefix("```") {
            let indent = line.len() - line.trim_start().len();
            let inside = lines.by_ref().take_while(|line| line.trim() != "```");
            let text = inside.map(|line| format!("{}\n", line.get(indent..).unwrap_or_default())).collect();
            let (heading, paragraph) = (heading.clone(), std::mem::take(&mut paragraph));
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

/// A command in one line without its comment; `None` if it goes on in the next line.
fn plain(text: &str) -> Option<String> {
    let (mut plain, mut quote, mut chars) = (String::new(), None, text.chars().peekable());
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
fn commands_are_read_as_a_shell_reads_them() {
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
