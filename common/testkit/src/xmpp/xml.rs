//! A minimal owned XML tree for XMPP stanzas.

use anyhow::Context as _;

/// An XML element. Namespaces are ignored, because local names suffice for the few stanzas that tests read.
#[derive(Clone, Debug, Default)]
pub struct Element {
    /// Local name.
    pub name: String,
    /// Child elements.
    pub children: Vec<Element>,
    /// Text content, excluding that of child elements.
    pub text: String,
    attributes: Vec<(String, String)>,
}

impl Element {
    /// Parses one whole document, such as an RFC 7395 frame or a BOSH body.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let document = roxmltree::Document::parse(text).with_context(|| format!("not XML: {text}"))?;
        Ok(Self::from_node(document.root_element()))
    }

    fn from_node(node: roxmltree::Node<'_, '_>) -> Self {
        Self {
            name: node.tag_name().name().to_owned(),
            children: node.children().filter(roxmltree::Node::is_element).map(Self::from_node).collect(),
            text: node.children().filter_map(|child| child.is_text().then(|| child.text()).flatten()).collect(),
            attributes: node.attributes().map(|a| (a.name().to_owned(), a.value().to_owned())).collect(),
        }
    }

    /// Returns an attribute by its local name.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the first child element with this name.
    pub fn child(&self, name: &str) -> Option<&Element> {
        self.children.iter().find(|child| child.name == name)
    }
}

/// Escapes text for use in an attribute value or element content.
pub fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('\'', "&apos;").replace('"', "&quot;")
}
