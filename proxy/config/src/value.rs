//! Parsers for field values: durations, sizes, numbers, keywords, networks and names.
//!
//! Each error message is written to follow `field: `, and states the expected value before the actual one.

use std::{
    fmt::Display,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    str::FromStr,
    time::Duration,
};

use http::HeaderValue;
use ipnet::IpNet;
use router_core::shard::{Label, ShardName};

use crate::{
    hosts::{is_dns_name, parse_ip},
    node::Value,
    report::{FILE_NOT_OPENED, clip},
    section::Field,
    units::{format_duration, format_size, parse_duration, parse_size, parse_switch},
};

const MAX_HEADER_VALUE: usize = 8192;

type Read<T> = Result<T, String>;

impl Field<'_> {
    /// Returns a scalar value as it is written in the file.
    pub(crate) fn text(&self) -> Read<&str> {
        match &self.node.value {
            Value::Scalar(text) if text.is_empty() => Err("is empty".into()),
            Value::Scalar(text) => Ok(text),
            Value::Empty => Err("has no value; set one or remove the line".into()),
            Value::List(_) => Err("must be a single value, not a list".into()),
            Value::Map(_) => Err("must be a single value, not a section".into()),
        }
    }

    /// Returns a scalar value of at most `max` bytes.
    pub(crate) fn text_up_to(&self, max: usize) -> Read<&str> {
        let text = self.text()?;
        if text.len() > max {
            return Err(format!("has {} bytes, at most {max} are accepted", text.len()));
        }
        Ok(text)
    }

    /// Parses a value of a type that has its own parser and error messages.
    pub(crate) fn parsed<T: FromStr<Err: Display>>(&self) -> Read<T> {
        self.text()?.parse().map_err(|error: T::Err| error.to_string())
    }

    /// Parses an integer from `min` to `max`.
    pub(crate) fn number<T: Copy + FromStr + PartialOrd + Display>(&self, min: T, max: T) -> Read<T> {
        let text = self.text()?;
        let digits = text.strip_prefix('-').unwrap_or(text);
        let numeric =
            digits.starts_with(|c: char| c.is_ascii_digit()) && digits.chars().all(|c| c.is_ascii_digit() || c == '_');
        if !numeric {
            return Err(format!("must be a whole number from {min} to {max}, not \"{}\"", clip(text)));
        }

        match text.replace('_', "").parse::<T>() {
            Ok(number) if number >= min && number <= max => Ok(number),
            _ => Err(format!("must be {min} to {max}, not {}", clip(text))),
        }
    }

    /// Parses an integer, or `off` for no limit.
    pub(crate) fn limit<T: Copy + FromStr + PartialOrd + Display>(&self, min: T, max: T) -> Read<Option<T>> {
        match self.text()? {
            text if self.is_off() || text.eq_ignore_ascii_case("unlimited") => Ok(None),
            text if text.starts_with(|c: char| c.is_ascii_digit() || c == '-') => self.number(min, max).map(Some),
            text => Err(format!("must be a whole number from {min} to {max}, or off, not \"{}\"", clip(text))),
        }
    }

    /// Parses a duration such as `10s`, `500ms`, `1m30s`, `1.5h` or `0`.
    pub(crate) fn duration(&self, min: Duration, max: Duration) -> Read<Duration> {
        let text = self.text()?;
        let duration = parse_duration(text).ok_or_else(|| match text.parse::<u64>() {
            Ok(count) => format!("needs a unit, such as {count}s or {count}ms"),
            Err(_) => format!("must be a duration such as 500ms, 10s, 1m30s or 1h, not \"{}\"", clip(text)),
        })?;

        if duration < min || duration > max {
            return Err(format!("must be {} to {}, not {}", format_duration(min), format_duration(max), clip(text)));
        }
        Ok(duration)
    }

    /// Parses a size such as `16KiB`, `1MiB` or a plain number of bytes.
    pub(crate) fn size(&self, min: usize, max: usize) -> Read<usize> {
        let text = self.text()?;
        let bytes = parse_size(text)
            .ok_or_else(|| format!("must be a size such as 16KiB, 1MiB or 16384, not \"{}\"", clip(text)))?;
        match usize::try_from(bytes) {
            Ok(size) if size >= min && size <= max => Ok(size),
            _ => Err(format!("must be {} to {}, not {}", format_size(min), format_size(max), clip(text))),
        }
    }

    /// Returns whether the value is `off` or a synonym.
    pub(crate) fn is_off(&self) -> bool {
        self.text().is_ok_and(|text| parse_switch(text) == Some(false))
    }

    /// Parses `true` or `false`, or a synonym such as `yes`, `Off` or `1`.
    pub(crate) fn boolean(&self) -> Read<bool> {
        match self.text()? {
            "1" => Ok(true),
            "0" => Ok(false),
            text => parse_switch(text).ok_or_else(|| format!("must be true or false, not \"{}\"", clip(text))),
        }
    }

    /// Parses one of the given keywords, in any case.
    pub(crate) fn choice<T: Copy>(&self, words: &[(&str, T)]) -> Read<T> {
        let text = self.text()?;
        let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let list: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            format!("must be one of {}, not \"{}\"", list.join(", "), clip(text))
        })
    }

    /// Parses a network such as `10.0.0.0/8`, or a single address.
    pub(crate) fn network(&self) -> Read<IpNet> {
        parse_network(self.text()?)
    }

    /// Returns whether the value is missing or an empty string.
    pub(crate) fn is_blank(&self) -> bool {
        matches!(&self.node.value, Value::Empty) || matches!(&self.node.value, Value::Scalar(text) if text.is_empty())
    }

    /// Returns whether the value is a list without items.
    pub(crate) fn is_empty_list(&self) -> bool {
        matches!(&self.node.value, Value::List(items) if items.is_empty())
    }

    /// Parses the value of an HTTP header.
    pub(crate) fn header_value(&self) -> Read<HeaderValue> {
        let text = self.text_up_to(MAX_HEADER_VALUE)?.trim();
        // `from_str` would accept only ASCII, but a value may have any bytes above it (RFC 9110 §5.5).
        HeaderValue::from_bytes(text.as_bytes())
            .map_err(|_| "must not contain line breaks or control characters".into())
    }

    /// Parses a host name, a wildcard such as `*.example.org` or an IP address. The result is in lower case, and has no
    /// trailing dot or brackets.
    pub(crate) fn host_pattern(&self) -> Read<String> {
        let text = self.text()?;
        if is_dns_name(text.strip_prefix("*.").unwrap_or(text)) {
            return Ok(text.trim_end_matches('.').to_ascii_lowercase());
        }

        let hint = if text.is_ascii() { "" } else { "; write an international name in its xn-- form" };
        parse_ip(text).map(|ip| ip.to_string()).ok_or_else(|| {
            format!("must be a name without a port, such as example.org or *.example.org, not \"{}\"{hint}", clip(text))
        })
    }

    /// Parses a shard's stable name.
    pub(crate) fn shard_name(&self) -> Read<ShardName> {
        let text = self.text()?;
        if text.parse::<IpAddr>().is_ok() {
            return Err(format!("must be a stable name, not the address {text}"));
        }
        ShardName::new(text).map_err(|error| error.to_string())
    }

    /// Parses the name of a release or region.
    pub(crate) fn label(&self) -> Read<Label> {
        let text = self.text()?;
        Label::new(text).map_err(|error| format!("{error}, not \"{}\"", clip(text)))
    }

    /// Parses a DNS name.
    pub(crate) fn dns_name(&self) -> Read<String> {
        let text = self.text()?;
        if text.parse::<IpAddr>().is_ok() || text.parse::<SocketAddr>().is_ok() {
            return Err(format!("must be a DNS name; the address {text} belongs in shards.static"));
        }
        if is_dns_name(text) {
            Ok(text.to_owned())
        } else {
            Err(format!("must be a DNS name such as web.jitsi.svc.cluster.local, not \"{}\"", clip(text)))
        }
    }

    /// Parses a status range such as `200-399` or `2xx`, or a single status.
    pub(crate) fn statuses(&self) -> Read<(u16, u16)> {
        let text = self.text()?;
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        let status = |text: &str, digits: &str| {
            let status = text.trim().to_ascii_lowercase().replace("xx", digits);
            status.parse::<u16>().ok().filter(|status| (100..=599).contains(status))
        };

        match (status(first, "00"), status(last, "99")) {
            (Some(first), Some(last)) if first <= last => Ok((first, last)),
            (Some(first), Some(last)) => Err(format!("must be an ascending range, such as {last}-{first}")),
            _ => Err(format!("must be a status from 100 to 599, or a range such as 200-399, not \"{}\"", clip(text))),
        }
    }

    /// Parses a file path. A relative path is resolved against the directory of the configuration file.
    pub(crate) fn file(&self) -> Read<PathBuf> {
        let path = self.context.base.join(self.text()?);
        self.context.report.named_files.borrow_mut().push(path.clone());
        if self.context.report.without_files { Err(FILE_NOT_OPENED.to_owned()) } else { Ok(path) }
    }
}

/// Parses a network such as `10.0.0.0/8`, or a single address.
pub(crate) fn parse_network(text: &str) -> Read<IpNet> {
    if let Ok(ip) = text.parse::<IpAddr>() {
        return Ok(IpNet::from(ip));
    }

    let network: IpNet = text
        .parse()
        .map_err(|_| format!("must be a network such as 10.0.0.0/8 or fd00::/8, not \"{}\"", clip(text)))?;
    if network.trunc() != network {
        let whole = network.trunc();
        let one = network.addr();
        return Err(format!("has host bits set; use {whole} for the network or {one} for the host"));
    }
    Ok(network)
}
