//! Reads which article a row seems to belong to, so that the plan can warn if its variants end up in several groups.

use crate::rows::record::ProductRecord;
use crate::values::header::is_among;
use crate::values::product_id::group_of;

const SIZES: &str = "xxs xs s m l xl xxl xxxl 2xl 3xl 4xl small medium large";

/// What a row says about the article that it belongs to.
#[derive(Clone, Debug)]
pub(crate) struct ArticleHint {
    pub(crate) title: Option<String>,
    /// The group that the file or an option names. Namesakes in two named groups, such as the tickets for two dates,
    /// are apart on purpose.
    pub(crate) named_group: Option<String>,
}

impl ArticleHint {
    pub(crate) fn read(record: &ProductRecord<'_>) -> ArticleHint {
        let parent = record.parent_record();
        let of_id = record.text("id").filter(|id| id.contains('.')).map(group_of);
        let group =
            record.options.group.as_deref().or(of_id).or(record.text("group")).or(parent.text("group"));
        ArticleHint {
            title: record.text("article").or(parent.text("name")).map(without_size),
            named_group: group.map(str::to_owned),
        }
    }
}

/// Returns the same text for `Tee`, `Tee - XL` and `tee (size 42)`.
pub(crate) fn without_size(name: &str) -> String {
    let name = name.to_lowercase();
    let words = Vec::from_iter(name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()));
    match &words[..] {
        [title @ .., "size", _] if !title.is_empty() => title.join(" "),
        [title @ .., last] if !title.is_empty() && is_among(last, SIZES) => title.join(" "),
        [] => name.clone(),
        all => all.join(" "),
    }
}
