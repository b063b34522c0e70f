//! The kinds of settings. Each function starts a declaration, and takes the default first.

use std::{fmt::Display, net::SocketAddr, ops::RangeInclusive, path::PathBuf, str::FromStr, time::Duration};

use router_core::shard::Label;

use super::{Setting, code_list};
use crate::{
    manual::{InExample, Manual, Shape},
    section::{Field, Section},
    units::{MINUTE, format_duration, format_size},
};

/// Parses one value, or returns the error message.
type Parser<T> = fn(&Field<'_>) -> Result<T, String>;

/// A duration within `range`.
pub(crate) fn duration(default: Duration, range: RangeInclusive<Duration>) -> Setting<Duration> {
    let (min, max) = range.into_inner();
    // Timeouts of about a minute are easier to compare in seconds.
    let text = if default == MINUTE { "60s".into() } else { format_duration(default) };

    value(default, move |field| field.duration(min, max))
        .written_as(&text)
        .limited(format_duration(min), format_duration(max))
        .values("duration")
}

/// A number of bytes within `range`.
pub(crate) fn size(default: usize, range: RangeInclusive<usize>) -> Setting<usize> {
    let (min, max) = range.into_inner();
    value(default, move |field| field.size(min, max))
        .written_as(&format_size(default))
        .limited(format_size(min), format_size(max))
        .values("size")
}

/// An integer within `range`.
pub(crate) fn number<T>(default: T, range: RangeInclusive<T>) -> Setting<T>
where
    T: Copy + FromStr + PartialOrd + Display + 'static,
{
    let (min, max) = range.into_inner();
    value(default, move |field| field.number(min, max))
        .written_as(&default.to_string())
        .limited(min.to_string(), max.to_string())
        .values("number")
}

/// An integer within `range`, or `off`, which is the default.
pub(crate) fn limit<T>(range: RangeInclusive<T>) -> Setting<Option<T>>
where
    T: Copy + FromStr + PartialOrd + Display + 'static,
{
    let (min, max) = range.into_inner();
    value(None, move |field| field.limit(min, max)).written_as("off").values("number, `off`")
}

/// `true` or `false`.
pub(crate) fn boolean(default: bool) -> Setting<bool> {
    value(default, |field| field.boolean()).written_as(&default.to_string()).values("boolean")
}

/// One of several keywords, each with its value.
pub(crate) fn choice<T, const N: usize>(default: T, choices: [(&'static str, T); N]) -> Setting<T>
where
    T: Copy + PartialEq + 'static,
{
    let keyword = choices.iter().find(|(_, value)| *value == default).map_or("", |(keyword, _)| keyword);
    value(default, move |field| field.choice(&choices))
        .written_as(keyword)
        .keywords(&choices.map(|(keyword, _)| keyword))
}

/// A string that `parse` accepts.
pub(crate) fn text(default: &str, parse: Parser<String>) -> Setting<String> {
    value(default.to_owned(), parse).written_as(default)
}

/// An address to listen on.
pub(crate) fn bind_address(default: SocketAddr) -> Setting<SocketAddr> {
    value(default, |field| field.bind_address()).written_as(&default.to_string()).values("address to listen on")
}

/// Any other single value with a default.
pub(crate) fn value<T: 'static>(
    default: T,
    parse: impl FnOnce(&Field<'_>) -> Result<T, String> + 'static,
) -> Setting<T> {
    Setting::new(Shape::Scalar, default).parse_with(parse)
}

/// A value that may be absent.
pub(crate) fn optional<T: 'static>(parse: Parser<T>) -> Setting<Option<T>> {
    scalar().read_with(move |s, name| s.optional(name, parse))
}

/// Like [`optional`], but an empty value is an error instead of a warning, which settings for access control need.
pub(crate) fn non_empty<T: 'static>(parse: Parser<T>) -> Setting<Option<T>> {
    scalar().read_with(move |s, name| s.guard(name, parse))
}

/// A value whose absence is an error.
pub(crate) fn required<T: 'static>(parse: Parser<T>) -> Setting<Option<T>> {
    scalar().read_with(move |s, name| s.require(name, parse)).default_text("required")
}

/// An optional port.
pub(crate) fn port() -> Setting<Option<u16>> {
    optional(|field| field.number(1, u16::MAX)).values("port")
}

/// The optional name of a release or region.
pub(crate) fn label() -> Setting<Option<Label>> {
    optional(|field| field.label()).values("label")
}

/// The optional path of a file.
pub(crate) fn file() -> Setting<Option<PathBuf>> {
    optional(|field| field.file()).values("file")
}

/// A list of up to `max` values, which is empty by default.
pub(crate) fn list<T: 'static, C>(max: usize, parse: Parser<T>) -> Setting<C>
where
    C: FromIterator<T> + Default + 'static,
{
    let mut list = scalars().limited(String::new(), max.to_string());
    list.reader = Some(Box::new(move |s, name| s.has(name).then(|| C::from_iter(s.values(name, max, parse)))));
    list
}

/// Like [`list`], with a default that is not empty.
pub(crate) fn list_or<T: Display + 'static>(default: Vec<T>, max: usize, parse: Parser<T>) -> Setting<Vec<T>> {
    let mut list = list(max, parse);
    list.entry.default = code_list(&default);
    list.entry.example = format!("[{}]", default.iter().map(T::to_string).collect::<Vec<_>>().join(", "));
    list.with_default(default)
}

/// Like [`list`], for a setting whose absence differs from an empty list.
pub(crate) fn optional_list<T: 'static>(max: usize, parse: Parser<T>) -> Setting<Option<Vec<T>>> {
    scalars().read_with(move |s, name| s.has(name).then(|| s.values(name, max, parse)))
}

/// A list of up to `max` sections. `read` returns `None` for an invalid item.
pub(crate) fn section_list<T: 'static>(
    max: usize,
    manual: fn() -> Manual,
    read: fn(&mut Section<'_>) -> Option<T>,
) -> Setting<Vec<T>> {
    sections(manual).read_with(move |s, name| s.sections(name, max).iter_mut().filter_map(read).collect())
}

// The remaining kinds have no parser. Either `read_with` adds one, or the section's reader sets the value.

/// A single value.
pub(crate) fn scalar<T: Default + 'static>() -> Setting<T> {
    Setting::new(Shape::Scalar, T::default())
}

/// A single value, or a list of values.
pub(crate) fn scalars<T: Default + 'static>() -> Setting<T> {
    Setting::new(Shape::List, T::default()).example("[]").in_example(InExample::Active)
}

/// A map whose keys the user defines.
pub(crate) fn map<T: Default + 'static>() -> Setting<T> {
    Setting::new(Shape::Map, T::default())
}

/// A nested section.
pub(crate) fn section<T: Default + 'static>(children: fn() -> Manual) -> Setting<T> {
    Setting { children, ..Setting::new(Shape::Section, T::default()) }.values("section")
}

/// A nested section that can be `off`, which is the default.
pub(crate) fn switch<T: Default + 'static>(children: fn() -> Manual) -> Setting<T> {
    let switch = Setting { children, ..Setting::new(Shape::Switch, T::default()) };
    switch.default_text("`off`").values("section, `off`").in_example(InExample::CommentedOut)
}

/// A list of sections.
pub(crate) fn sections<T: Default + 'static>(children: fn() -> Manual) -> Setting<T> {
    let sections = Setting { children, ..Setting::new(Shape::Sections, T::default()) };
    sections.values("list").in_example(InExample::CommentedOut)
}

/// A field that holds several settings of the enclosing section.
pub(crate) fn flatten<T: 'static>(default: T, children: fn() -> Manual) -> Setting<T> {
    Setting { children, is_flattened: true, ..Setting::new(Shape::Section, default) }
}

/// A field that is not in the file, but follows from settings that are.
pub(crate) fn derived<T: 'static>(default: T) -> Setting<T> {
    flatten(default, Manual::default)
}
