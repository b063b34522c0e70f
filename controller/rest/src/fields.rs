//! Reads a request body field by field and collects all validation errors, like jitsi-autoscaler's validator.

use std::ops::RangeInclusive;

use serde_json::{Map, Value};

use super::refusal::{Problem, Refusal};

/// jitsi-autoscaler's error message for any invalid number.
const INVALID_NUMBER_MESSAGE: &str = "Value must be positive";

/// Reader of one JSON object in a request body.
pub struct Fields<'a> {
    map: &'a Map<String, Value>,
    prefix: String,
    problems: Vec<Problem>,
}

impl<'a> Fields<'a> {
    /// Creates a reader for the top-level object.
    ///
    /// # Errors
    /// Fails if the body is not a JSON object.
    pub fn of(body: &'a Value) -> Result<Self, Refusal> {
        match body {
            Value::Object(map) => Ok(Self { map, prefix: String::new(), problems: Vec::new() }),
            other => Err(Refusal::invalid(Problem::body("", "The body must be a JSON object", Some(other)))),
        }
    }

    /// Returns a reader for a nested object. Merge its errors back with [`Fields::take`].
    pub fn part(&mut self, field: &str) -> Option<Fields<'a>> {
        match self.map.get(field) {
            Some(Value::Object(map)) => Some(Fields { map, prefix: self.path(field), problems: Vec::new() }),
            None | Some(Value::Null) => None,
            Some(_) => {
                self.wrong(field, "must be an object");
                None
            }
        }
    }

    /// Like [`Fields::part`], but reads the values from `replacement` if that is an object.
    pub(crate) fn part_as(&mut self, field: &str, replacement: Option<&'a Value>) -> Option<Fields<'a>> {
        let part = self.part(field)?;
        Some(match replacement.and_then(Value::as_object) {
            Some(map) => Fields { map, ..part },
            None => part,
        })
    }

    /// Returns a reader for each object in an array.
    pub fn parts(&mut self, field: &str) -> Vec<Fields<'a>> {
        let Some(Value::Array(list)) = self.map.get(field) else {
            self.wrong(field, &format!("{field} must be an array"));
            return Vec::new();
        };

        let mut parts = Vec::new();
        for (index, one) in list.iter().enumerate() {
            let prefix = format!("{}[{index}]", self.path(field));
            match one {
                Value::Object(map) => parts.push(Fields { map, prefix, problems: Vec::new() }),
                other => self.problems.push(Problem::body(prefix, "must be an object", Some(other))),
            }
        }
        parts
    }

    /// Merges the errors of a nested reader into this one.
    pub fn take(&mut self, part: Self) {
        self.problems.extend(part.problems);
    }

    /// Records a validation error.
    pub fn add(&mut self, problem: Problem) {
        self.problems.push(problem);
    }

    fn path(&self, field: &str) -> String {
        if self.prefix.is_empty() { field.to_owned() } else { format!("{}.{field}", self.prefix) }
    }

    /// Records a validation error for `field`.
    pub fn wrong(&mut self, field: &str, message: &str) {
        self.problems.push(Problem::body(self.path(field), message, self.map.get(field)));
    }

    fn non_null(&self, field: &str) -> Option<&'a Value> {
        self.map.get(field).filter(|value| !value.is_null())
    }

    /// Returns whether the field is present and not null.
    pub fn has(&self, field: &str) -> bool {
        self.non_null(field).is_some()
    }

    /// Reads an optional integer. Numeric strings are accepted, as in jitsi-autoscaler.
    pub fn int(&mut self, field: &str, range: RangeInclusive<i64>) -> Option<i32> {
        let value = self.non_null(field)?;
        let number = match value {
            Value::String(text) => text.parse().ok(),
            #[allow(clippy::cast_possible_truncation, reason = "the range is checked first")]
            Value::Number(number) => number
                .as_i64()
                .or_else(|| number.as_f64().filter(|n| n.fract() == 0.0 && n.abs() < 1e12).map(|n| n as i64)),
            _ => None,
        };

        match number {
            Some(number) if range.contains(&number) => i32::try_from(number).ok(),
            Some(number) if number >= 0 => {
                self.wrong(field, &format!("Value must be from {} to {}", range.start(), range.end()));
                None
            }
            _ => {
                self.wrong(field, INVALID_NUMBER_MESSAGE);
                None
            }
        }
    }

    /// Reads a required integer.
    pub(crate) fn needed_int(&mut self, field: &str, range: RangeInclusive<i64>) -> i32 {
        let min = i32::try_from(*range.start()).unwrap_or_default();
        if !self.has(field) {
            self.wrong(field, INVALID_NUMBER_MESSAGE);
        }
        self.int(field, range).unwrap_or(min)
    }

    /// Reads an optional non-negative number.
    pub fn number(&mut self, field: &str) -> Option<f64> {
        let value = self.non_null(field)?;
        let number = match value {
            Value::String(text) => text.parse().ok(),
            other => other.as_f64(),
        };

        match number {
            Some(number) if number.is_finite() && (0.0..=1e9).contains(&number) => Some(number),
            _ => {
                self.wrong(field, INVALID_NUMBER_MESSAGE);
                None
            }
        }
    }

    /// Reads an optional string of at most `limit` bytes.
    pub fn text(&mut self, field: &str, limit: usize) -> Option<String> {
        match self.non_null(field)? {
            Value::String(text) if text.len() <= limit => Some(text.clone()),
            Value::String(_) => {
                self.wrong(field, &format!("must have at most {limit} bytes"));
                None
            }
            _ => {
                self.wrong(field, &format!("{field} must be a string"));
                None
            }
        }
    }

    /// Reads an optional boolean.
    pub fn switch(&mut self, field: &str) -> Option<bool> {
        let value = self.non_null(field)?;
        if !value.is_boolean() {
            self.wrong(field, &format!("{field} must be a boolean"));
        }
        value.as_bool()
    }

    /// Reads an optional array of integers.
    pub(crate) fn ints(&mut self, field: &str, range: RangeInclusive<i64>, message: &str) -> Option<Vec<i32>> {
        let list = self.non_null(field)?.as_array();
        let numbers = list.map(|list| {
            list.iter()
                .map(|one| one.as_i64().filter(|n| range.contains(n)).and_then(|n| i32::try_from(n).ok()))
                .collect::<Option<Vec<i32>>>()
        });

        if let Some(Some(numbers)) = numbers {
            return Some(numbers);
        }
        self.wrong(field, message);
        None
    }

    /// Reads an optional string map of at most `limit` entries.
    pub fn texts(&mut self, field: &str, limit: usize) -> Option<std::collections::BTreeMap<String, String>> {
        let map = self.non_null(field)?.as_object();
        let texts = map.filter(|map| map.len() <= limit).and_then(|map| {
            let text = |value: &Value| match value {
                Value::String(text) if text.len() <= 1024 => Some(text.clone()),
                Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
                _ => None,
            };
            map.iter().map(|(key, value)| Some((key.clone(), text(value)?))).collect()
        });

        if texts.is_none() {
            self.wrong(field, &format!("must be an object of at most {limit} strings"));
        }
        texts
    }

    /// Returns the fields that are not listed in `known`.
    pub fn others(&self, known: &[&str]) -> Map<String, Value> {
        let other = |(key, _): &(&String, &Value)| !known.contains(&key.as_str());
        self.map.iter().filter(other).map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Logs the fields that are not in `known`. They are accepted, because jitsi-autoscaler accepts them.
    pub(crate) fn warn_of_others(&self, known: &[&str]) {
        let others: Vec<_> =
            self.others(known).keys().take(10).map(|field| format!("{:.64}", self.path(field))).collect();
        if !others.is_empty() {
            tracing::warn!(fields = ?others, "these fields of a group have no effect here");
        }
    }

    /// Completes the validation.
    ///
    /// # Errors
    /// Returns all recorded errors, if there are any.
    pub fn finish(self) -> Result<(), Refusal> {
        if self.problems.is_empty() { Ok(()) } else { Err(Refusal::Invalid(self.problems)) }
    }
}
