//! A table that renders as terminal text, Markdown or HTML.

use comfy_table::{
    Attribute, Cell as Shown, CellAlignment, Color, ContentArrangement, Table as Text, TableStyle, presets,
};
use maud::{Html, html};

/// The meaning of a cell, which determines its colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tone {
    #[default]
    Plain,
    Good,
    Bad,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Cell {
    text: String,
    /// Additional text in a small font, shown only in HTML.
    note: String,
    number: bool,
    tone: Tone,
}

impl Cell {
    pub(crate) fn text(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Creates a right-aligned cell.
    pub(crate) fn number(text: impl Into<String>) -> Self {
        Self { number: true, ..Self::text(text) }
    }

    pub(crate) fn with_tone(self, tone: Tone) -> Self {
        Self { tone, ..self }
    }

    pub(crate) fn with_note(self, note: String) -> Self {
        Self { note, ..self }
    }

    fn render(&self) -> Shown {
        let cell = Shown::new(&self.text);
        let cell = if self.number { cell.set_alignment(CellAlignment::Right) } else { cell };
        match self.tone {
            Tone::Plain => cell,
            Tone::Good => cell.fg(Color::Green),
            Tone::Bad => cell.fg(Color::Red).add_attribute(Attribute::Bold),
        }
    }

    fn class(&self) -> &'static str {
        match (self.tone, self.number) {
            (Tone::Good, _) => "number good",
            (Tone::Bad, _) => "number bad",
            (_, true) => "number",
            (_, false) => "",
        }
    }
}

/// A table. A row with a single cell is a section heading.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    pub(crate) head: Vec<String>,
    pub(crate) rows: Vec<Vec<Cell>>,
}

impl Table {
    pub(crate) fn new(head: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { head: head.into_iter().map(Into::into).collect(), rows: Vec::new() }
    }

    /// Appends a heading and its rows, unless there are no rows.
    pub(crate) fn add_section(&mut self, title: &str, rows: Vec<Vec<Cell>>) {
        if !rows.is_empty() {
            self.rows.push(vec![Cell::text(title)]);
            self.rows.extend(rows);
        }
    }

    /// Renders the table with colours for a terminal of `width` columns, or as plain text for `None`.
    pub(crate) fn text(&self, width: Option<u16>) -> String {
        let mut text =
            self.render(presets::UTF8_FULL_CONDENSED, |title| Shown::new(title).add_attribute(Attribute::Bold));
        match width {
            Some(width) => text.set_content_arrangement(ContentArrangement::Dynamic).set_width(width).enforce_styling(),
            None => text.force_no_tty(),
        };
        text.trim_fmt()
    }

    pub(crate) fn markdown(&self) -> String {
        let mut text = self.render(presets::ASCII_MARKDOWN, |title| Shown::new(format!("**{title}**")));
        text.force_no_tty().trim_fmt()
    }

    fn render(&self, style: TableStyle, title: fn(&str) -> Shown) -> Text {
        let mut table = Text::new();
        table.load_style(style).set_header(&self.head);
        for row in &self.rows {
            match &row[..] {
                [only] => table.add_row([title(&only.text)]),
                cells => table.add_row(cells.iter().map(Cell::render)),
            };
        }
        table
    }

    pub(crate) fn html(&self) -> Html {
        html! {
            table {
                thead { tr { @for name in &self.head { th { (name) } } } }
                tbody { @for row in &self.rows { tr {
                    @if let [only] = &row[..] { th colspan=(self.head.len()) { (only.text) } }
                    @else { @for (cell, name) in row.iter().zip(&self.head) {
                        td class=(cell.class()) data-of=(name) { (cell.text) @if !cell.note.is_empty() { small { (cell.note) } } }
                    } }
                } } }
            }
        }
    }
}

/// Formats an integer with thousands separators.
pub(crate) fn format_count(number: u64) -> String {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    groups.join(",")
}

/// Formats a number with at least three significant digits: `12,345`, `123`, `12.3`, `1.23`, `0`.
pub(crate) fn format_number(number: f64) -> String {
    match number {
        0.0 => "0".to_owned(),
        number if !number.is_finite() => "—".to_owned(),
        number if number.abs() < 9.995 => format!("{number:.2}"),
        number if number.abs() < 99.95 => format!("{number:.1}"),
        #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
        number => format_count(number.round() as u64),
    }
}
