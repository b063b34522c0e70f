//! The `digitalocean` provider.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use async_trait::async_trait;
use http::{HeaderValue, StatusCode, header::AUTHORIZATION};
use jiff::Timestamp;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::{
    api::{self, Api, Credentials, MAX_PAGES, PAGE_SIZE, Request, Response, ResponseClass},
    input::{self, SetupError},
    provider::{Capabilities, Cloud, Error, Launch, Machine, Power, Scope, Target},
};

const GROUP_TAG_PREFIX: &str = "group:";
const OWNER_TAG_PREFIX: &str = "roompin:";
/// Maximum number of times that a list starts again because droplets were deleted between two pages.
const MAX_LIST_RESTARTS: usize = 3;
/// Maximum number of entries in [`DigitalOcean::untagged`].
const MAX_UNTAGGED: usize = 4096;

/// The fields of a new droplet, by instance type.
type Templates = BTreeMap<String, Map<String, Value>>;

pub(super) struct DigitalOcean {
    api: Api,
    templates: Templates,
    owner_tag: String,
    /// The group of each droplet that this process has created but not yet seen with a group tag, by droplet ID. This
    /// lets such droplets count towards their group. The tag can be missing because DigitalOcean applies tags after
    /// creation, or because the API token lacks the `tag:read` scope.
    untagged: Mutex<BTreeMap<u64, String>>,
}

struct Token(HeaderValue);

impl Credentials for Token {
    fn authorize(&self, request: &mut http::Request<Vec<u8>>, _now: Timestamp) -> Result<(), String> {
        request.headers_mut().insert(AUTHORIZATION, self.0.clone());
        Ok(())
    }
}

#[derive(Deserialize)]
struct Created {
    droplet: DropletId,
}

#[derive(Deserialize)]
struct DropletId {
    id: u64,
}

#[derive(Deserialize)]
struct Page {
    droplets: Vec<Droplet>,
    #[serde(default)]
    links: Value,
    #[serde(default)]
    meta: Value,
}

#[derive(Deserialize)]
struct Droplet {
    id: u64,
    name: String,
    status: String,
    tags: Option<Vec<String>>,
}

fn check_tag(field: &str, text: &str) -> Result<(), String> {
    input::check_text(field, text)?;
    if text.is_empty() || !text.chars().all(|c| c.is_ascii_alphanumeric() || "-_:".contains(c)) {
        return Err(format!(
            "{field}: {text:?} cannot be part of a DigitalOcean tag; use only ASCII letters, digits, '-', '_' and ':'"
        ));
    }
    Ok(())
}

/// Parses the configuration file. Errors quote no values, because `user_data` often contains credentials.
fn parse_templates(text: &str) -> Result<Templates, String> {
    let Value::Object(types) = serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))? else {
        return Err("expected an object with one entry for each instance type".to_owned());
    };

    let mut templates = Templates::new();
    for (name, fields) in types {
        let Value::Object(fields) = fields else { return Err(format!("{name}: expected an object")) };
        let field = |field: &str| fields.get(field).unwrap_or(&Value::Null);
        let tags_valid = field("tags").as_array().is_some_and(|tags| tags.iter().all(Value::is_string));

        let problem = match field("size").as_str() {
            None | Some("") => "size: expected the slug of a droplet size",
            Some(size) if size.starts_with("gpu-") => "size: GPU droplets are not supported",
            _ if !field("image").is_string() && !field("image").is_u64() => "image: expected an image's slug or ID",
            _ if !field("tags").is_null() && !tags_valid => "tags: expected a list of strings",
            _ if fields.contains_key("name") => "name: remove this field; each droplet gets a unique name",
            _ if fields.contains_key("names") => "names: remove this field; each droplet gets a unique name",
            _ => {
                templates.insert(name, fields);
                continue;
            }
        };
        return Err(format!("{name}.{problem}"));
    }

    Ok(templates)
}

/// Returns `NAME` for the tag `group:NAME`. The prefix matches in any case, because DigitalOcean treats tags that
/// differ only in case as one tag and keeps the spelling that it saw first.
fn group_of_tag(tag: &str) -> Option<&str> {
    let (prefix, group) = tag.split_at_checked(GROUP_TAG_PREFIX.len())?;
    prefix.eq_ignore_ascii_case(GROUP_TAG_PREFIX).then_some(group)
}

impl DigitalOcean {
    pub(super) fn new(url: &str, token: &str, config: &Path, owner: &str) -> Result<Self, SetupError> {
        let url = api::parse_url(url).map_err(|error| format!("--digitalocean-url: {error}"))?;

        if token.is_empty() {
            return Err("digitalocean requires DIGITALOCEAN_API_TOKEN or --digitalocean-token-file".into());
        }
        let token = api::sensitive(&format!("Bearer {token}"))
            .filter(|_| token.bytes().all(|byte| byte.is_ascii_graphic()))
            .ok_or("the DigitalOcean token must be one word of printable ASCII characters")?;

        check_tag("--name", owner)?;
        Ok(Self {
            api: Api::new(url, Arc::new(Token(token))),
            templates: input::load(config, parse_templates)?,
            owner_tag: format!("{OWNER_TAG_PREFIX}{owner}"),
            untagged: Mutex::default(),
        })
    }

    /// Returns the body of a create request, without the name. As in jitsi-autoscaler, a `region` in the configuration
    /// file takes precedence over the group's.
    fn droplet_fields(&self, target: &Target) -> Result<Map<String, Value>, String> {
        check_tag("name", &target.group)?;

        let kind = &target.instance_type;
        let any_case = || self.templates.iter().find(|(name, _)| name.eq_ignore_ascii_case(kind)).map(|entry| entry.1);
        let template = self.templates.get(kind).or_else(any_case);
        let mut fields =
            template.ok_or_else(|| format!("type: the DigitalOcean configuration file has no entry {kind:?}"))?.clone();

        if !fields.contains_key("region") {
            if target.region.is_empty() {
                return Err("region: DigitalOcean requires a region, such as fra1".to_owned());
            }
            fields.insert("region".to_owned(), target.region.to_lowercase().into());
        }

        let mut tags = fields.get("tags").and_then(Value::as_array).cloned().unwrap_or_default();
        tags.extend([format!("{GROUP_TAG_PREFIX}{}", target.group).into(), self.owner_tag.clone().into()]);
        fields.insert("tags".to_owned(), tags.into());
        Ok(fields)
    }

    /// Returns all droplets of the account, or `None` if droplets were deleted between two pages. Pages are selected
    /// by offset, so a deletion moves another droplet to a page that has already been read.
    async fn read_pages(&self) -> Result<Option<BTreeMap<u64, Droplet>>, Error> {
        let mut droplets = BTreeMap::new();
        let mut previous_total = None;

        for number in 1..=MAX_PAGES {
            let request = Request::get(format!("/v2/droplets?per_page={PAGE_SIZE}&page={number}"));
            let page: Page = (self.api.send(&request, ResponseClass::of).await?.json())
                .map_err(|error| Error::NotDone(self.api.context(&request, &error)))?;

            let total = page.meta["total"].as_u64();
            if total < previous_total {
                return Ok(None);
            }
            previous_total = total;

            droplets.extend(page.droplets.into_iter().map(|droplet| (droplet.id, droplet)));
            if page.links["pages"]["next"].as_str().is_none_or(str::is_empty) {
                return Ok(Some(droplets));
            }
        }

        Err(Error::NotDone(format!("the list of droplets has more than {MAX_PAGES} pages")))
    }

    fn machine(&self, droplet: Droplet, groups: &[String]) -> Option<Machine> {
        let tags = droplet.tags.unwrap_or_default();

        // A droplet can have several group tags if the configuration file adds some. Prefer the group whose name is the
        // prefix of the droplet's name.
        let tagged = (tags.iter().filter_map(|tag| group_of_tag(tag)))
            .map(|tag| (groups.iter().find(|group| group.eq_ignore_ascii_case(tag)), tag))
            .max_by_key(|(known, tag)| {
                let named = known.is_some_and(|group| droplet.name.starts_with(&self.machine_name(group, "")));
                (named, known.is_some(), tag.len())
            })
            .map(|(known, tag)| known.map_or(tag, String::as_str).to_owned());

        let ours = tags.iter().any(|tag| tag.eq_ignore_ascii_case(&self.owner_tag));
        let group = match tagged {
            Some(group) => {
                self.untagged.lock().remove(&droplet.id);
                Some(group)
            }
            None => self.untagged.lock().get(&droplet.id).cloned(),
        };

        let power = match droplet.status.as_str() {
            "new" => Power::Starting,
            "off" | "archive" => Power::Stopped,
            _ => Power::Running,
        };

        (ours || group.is_some()).then(|| Machine {
            id: droplet.id.to_string(),
            name: droplet.name,
            group,
            ours,
            power,
        })
    }
}

#[async_trait]
impl Cloud for DigitalOcean {
    fn capabilities(&self) -> Capabilities {
        Capabilities { list: true, delete: true, repeat_launch: false }
    }

    fn check(&self, target: &Target, groups: &[String]) -> Result<(), String> {
        self.droplet_fields(target)?;
        match groups.iter().find(|other| **other != target.group && other.eq_ignore_ascii_case(&target.group)) {
            Some(other) => {
                Err(format!("name: the group {other:?} has the same tag, because DigitalOcean ignores case"))
            }
            None => Ok(()),
        }
    }

    /// Replaces the characters of `group` that a host name cannot contain, because a droplet's name is its host name.
    /// Two groups can thus get the same name prefix, so only the tag identifies a droplet's group.
    fn machine_name(&self, group: &str, suffix: &str) -> String {
        let prefix = group.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
        format!("{prefix}-{suffix}").trim_start_matches('-').to_owned()
    }

    async fn launch(&self, launch: &Launch) -> Result<String, Error> {
        let mut fields = self.droplet_fields(&launch.target).map_err(Error::NotDone)?;
        fields.insert("name".to_owned(), launch.name.clone().into());

        let request = Request::post("/v2/droplets".to_owned(), &fields.into());
        let created: Created = (self.api.send(&request, ResponseClass::of).await?.json())
            .map_err(|error| Error::Uncertain(self.api.context(&request, &error)))?;

        let mut untagged = self.untagged.lock();
        if untagged.len() >= MAX_UNTAGGED {
            untagged.pop_first();
        }
        untagged.insert(created.droplet.id, launch.target.group.clone());
        Ok(created.droplet.id.to_string())
    }

    /// Lists all droplets of the account and filters them locally. A request can filter by only one tag, and the
    /// droplets that jitsi-autoscaler has launched have no tag in common.
    async fn list(&self, _scope: &Scope, groups: &[String], _regions: &[String]) -> Result<Vec<Machine>, Error> {
        api::with_list_timeout(async {
            for _ in 0..=MAX_LIST_RESTARTS {
                if let Some(droplets) = self.read_pages().await? {
                    return Ok(droplets.into_values().filter_map(|droplet| self.machine(droplet, groups)).collect());
                }
            }
            Err(Error::NotDone("the list of droplets kept changing while its pages were read".to_owned()))
        })
        .await
    }

    async fn delete(&self, _target: &Target, id: &str) -> Result<(), Error> {
        // Require a numeric ID. Other text could turn the URL into a request that deletes all droplets with a tag.
        let id: u64 = id.parse().map_err(|_| Error::NotDone(format!("{id:?} is not the ID of a droplet")))?;

        let interpret = |response: &Response| match response.status {
            StatusCode::NOT_FOUND => ResponseClass::Success,
            _ => ResponseClass::of(response),
        };
        self.api.send(&Request::delete(format!("/v2/droplets/{id}")), interpret).await.map(drop)
    }
}

#[cfg(test)]
mod tests;
