//! The font of chart images, which is built in so that no system fonts are needed.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Once;

use plotters::style::{FontDesc, FontFamily, FontStyle, register_font};
use unicode_width::UnicodeWidthStr;

const LABEL_SIZE: f64 = 16.0;
const EXAMPLES_MAX: usize = 5;

/// The font in a size, in pixels.
pub(super) fn sized(size: f64) -> FontDesc<'static> {
    static REGISTER: Once = Once::new();
    REGISTER.call_once(|| {
        // If the font cannot be read, drawing fails.
        let _ = register_font("sans-serif", FontStyle::Normal, epaint_default_fonts::UBUNTU_LIGHT);
    });
    FontDesc::new(FontFamily::SansSerif, size, FontStyle::Normal)
}

pub(super) fn label_font() -> FontDesc<'static> {
    sized(LABEL_SIZE)
}

/// The pixels that a label needs, with room for the wider font that an SVG viewer may use.
pub(super) fn label_width(text: &str) -> i32 {
    let own = label_font().box_size(text).map_or(0, |(width, _)| width as usize);
    (own * 11 / 10).max(text.width() * 7) as i32
}

/// A note about the characters that the font lacks, if there are any.
pub(super) fn missing_glyphs_note<'a>(strings: impl Iterator<Item = &'a String>) -> Option<String> {
    let mut missing: BTreeSet<char> = strings.flat_map(|text| text.chars()).collect();
    // No font has this noncharacter, so it shows what is drawn for a missing glyph.
    let placeholder = pixels(char::MAX);
    missing.retain(|c| !c.is_ascii() && pixels(*c) == placeholder);
    let mut examples: Vec<String> =
        missing.iter().take(EXAMPLES_MAX).map(char::to_string).collect();
    if missing.len() > EXAMPLES_MAX {
        examples.push(format!("and {} more", missing.len() - EXAMPLES_MAX));
    }
    (!missing.is_empty()).then(|| {
        format!(
            "the font of PNG charts lacks some characters, which were drawn as boxes ({}); \
             to show them, write a .svg or .html file",
            examples.join(" ")
        )
    })
}

fn pixels(character: char) -> Vec<(i32, i32, f32)> {
    let mut pixels = Vec::new();
    let _ = label_font().draw(&character.to_string(), (0, 0), |x, y, alpha| {
        pixels.push((x, y, alpha));
        Ok::<(), Infallible>(())
    });
    pixels
}
