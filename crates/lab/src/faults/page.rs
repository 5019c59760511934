//! Renders the results as one self-contained HTML page, which needs no network access.

use load::charts::uplot;

use super::results::Results;

const PAGE: &str = include_str!("../../assets/report.html");

impl Results {
    /// Renders the results as an HTML page.
    pub(crate) fn html(&self) -> String {
        let results = serde_json::to_string(self).expect("numbers and texts");
        // Escape `<`, so that text from a server cannot close the enclosing script element.
        let results = results.replace('<', "\\u003c");
        let page =
            PAGE.replace("/*UPLOT-CSS*/", uplot::STYLE).replace("/*UPLOT-JS*/", uplot::SCRIPT);
        page.replace("/*RESULTS*/", &results)
    }
}
