//! Chooses the column of names in a table that has no known heading for them.

use super::classify::{ClassificationBasis, ClassifiedColumn, ClassifiedColumns};
use crate::grid::{ImportTable, TableSource};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::known_heading_meaning;
use crate::text::words::{heading_has_any_word, normalize_heading, word_list_contains};

const NAME_WORDS: &str = "name nom nombre nome naam navn namn nimi nazwa nazev nev nume nama isim имя название наименование назва 名称 名稱 名字 名前";
const HOST_WORDS: &str = "host device client computer machine server node router equipment asset pc vm gerat rechner equipo dispositivo servidor maquina equipement appareil hote poste serveur ordinateur equipamento aparelho apparaat urzadzenie хост узел компьютер сервер устроиство оборудование 主机 主機 设备 設備 服务器 ホスト 機器";
const NETWORK_WORDS: &str = "network subnet segment vlan lan netz red subred segmento reseau rede rete siec departamento departement сеть сети подсеть 网络 网段 子网";
/// Heading words for a property of a host or network, as in `User name`. Such a column is unlikely to have the row's
/// own name.
const PROPERTY_WORDS: &str = "user owner contact first last interface port type model vendor manufacturer os site location group domain id arn uuid url status benutzer typ usuario interfaz tipo utilisateur пользовател интерфеис тип 用户 姓名 接口 类型";

/// Why a column may have the names, from the weakest reason to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum NameEvidence {
    /// No heading is known, and no other column tells the rows apart.
    OnlyText,
    /// The heading names a property of the host or network, such as `User name`.
    NameOfProperty,
    /// The heading contains a word for a host or network, such as `Server or service`.
    MentionsSubject,
    /// The heading contains a word for "name", such as `Resource name`.
    MentionsName,
    /// The cells are domain names, or text under a heading such as `Subnet`.
    Content,
    /// The whole heading is a word for a host or network, such as `Equipo`.
    Subject,
    /// The heading means "name", alone or for the host or network, such as `Nom` or `Client name`.
    NameOfSubject,
    /// The known heading `Device`.
    Device,
}

impl ClassifiedColumns {
    pub(crate) fn choose_name_column(&mut self, grid: &ImportTable) {
        let is_sheet = grid.origin == TableSource::Sheet;
        for column in &mut self.columns {
            if is_sheet
                && column.meaning == ColumnMeaning::Name
                && column.basis == ClassificationBasis::Heading
                && column.content.is_majority(column.content.small_numbers)
            {
                column.set_guessed_meaning(ColumnMeaning::Unknown);
            }
        }
        if self.has_column_meaning(&ColumnMeaning::Name) {
            return;
        }

        let ranks = self.columns.iter().enumerate().rev();
        let ranks = ranks.filter_map(|(at, it)| Some((self.name_evidence(it, grid)?, at)));
        let best = ranks.max_by_key(|(rank, at)| (*rank, self.columns[*at].content.distinct));
        if let Some((_, at)) = best {
            self.columns[at].meaning = ColumnMeaning::Name;
        }
    }

    fn name_evidence(&self, column: &ClassifiedColumn, grid: &ImportTable) -> Option<NameEvidence> {
        let is_sheet = grid.origin == TableSource::Sheet;
        let (content, heading) = (&column.content, column.heading.as_str());
        match (&column.meaning, column.basis) {
            _ if content.is_majority(content.small_numbers) => return None,
            (ColumnMeaning::Label(key), ClassificationBasis::Heading) if key == "device" => {
                return Some(NameEvidence::Device);
            }
            (ColumnMeaning::Ignored, ClassificationBasis::Content) => {
                let is_name = is_sheet
                    && content.cells > 0
                    && content.distinct == content.cells
                    && known_heading_meaning(heading) == Some(ColumnMeaning::Network);
                return is_name.then_some(NameEvidence::Content);
            }
            (ColumnMeaning::Unknown, _) => {}
            _ => return None,
        }
        let has_domains = self.has_unknown_headings && content.is_majority(content.domain_names);
        let by_content = has_domains.then_some(NameEvidence::Content);
        if !is_sheet || !content.is_text() {
            return by_content;
        }
        let mut addresses = self.indexes_with(&[ColumnMeaning::Address]);
        let (subject, other) = if addresses
            .all(|at| self.columns[at].content.has_only_networks() || self.networks == Some(at))
        {
            (NETWORK_WORDS, HOST_WORDS)
        } else {
            (HOST_WORDS, NETWORK_WORDS)
        };
        let (plain, has) = (normalize_heading(heading), |words| {
            heading_has_any_word(heading, words)
        });
        let has_name = has(NAME_WORDS) || plain.ends_with("name") || plain.ends_with('名');
        let is_property = has(PROPERTY_WORDS) || (has(other) && !has(subject));
        let texts = self.columns.iter().filter(|it| {
            it.meaning == ColumnMeaning::Unknown && it.content.is_text() && it.content.is_varied()
        });
        let by_heading = match (has_name, has(subject), is_property) {
            _ if word_list_contains(NAME_WORDS, &plain) => Some(NameEvidence::NameOfSubject),
            (true, true, false) => Some(NameEvidence::NameOfSubject),
            (true, ..) if word_list_contains(subject, plain.trim_end_matches("name")) => {
                Some(NameEvidence::NameOfSubject)
            }
            _ if word_list_contains(subject, &plain) => Some(NameEvidence::Subject),
            _ if !content.is_varied() => None,
            (true, _, false) => Some(NameEvidence::MentionsName),
            (_, true, false) => Some(NameEvidence::MentionsSubject),
            (true, _, true) => Some(NameEvidence::NameOfProperty),
            _ => (self.has_unknown_headings && !is_property && texts.count() == 1)
                .then_some(NameEvidence::OnlyText),
        };
        by_heading.max(by_content)
    }
}
