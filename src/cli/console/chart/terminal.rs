//! Chart rendering in the terminal: block characters for bars, braille dots for points and lines.

use ratatui_core::buffer::Buffer;
use ratatui_core::layout::Rect;
use ratatui_core::style::{Color, Style};
use ratatui_core::symbols::{DOT, Marker};
use ratatui_core::widgets::Widget;
use ratatui_widgets::chart::{Axis, Chart as Widgets, Dataset, GraphType};
use swath_output::truncate_end;
use unicode_width::UnicodeWidthStr;

use super::axis::{bounds, round_bounds, show, x_ticks};
use super::{BarGroup, Chart, Points, SERIES_MAX, Shape};

/// Eighths of a block, from none to seven.
const EIGHTHS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
/// The hues of the images' palette among the 256 terminal colors, in tones that have a contrast of
/// about 3 to 1 or more against both black and white.
const PALETTE: [u8; SERIES_MAX] = [32, 172, 36, 169, 160, 99, 244, 100];
/// The markers that distinguish series without colors.
const SIGNS: [&str; SERIES_MAX] = ["⠿", "•", "x", "o", "+", "#", "*", "="];
const RESET: &str = "\x1b[0m";
const LABEL_WIDTH_MAX: usize = 32;
const BAR_WIDTH_MIN: usize = 8;
/// The columns that a tick and its label need.
const TICK_WIDTH: usize = 12;

pub(super) fn draw(chart: &Chart, width: usize, height: usize, color: bool) -> String {
    let width = width.max(40);
    let body = match &chart.shape {
        Shape::Bars(groups) => draw_bars(groups, &chart.legend, width, color),
        Shape::Points(points) => {
            let area = Rect::new(0, 0, width.min(400) as u16, height.clamp(8, 100) as u16);
            draw_legend(&chart.legend, width, color) + &draw_points(points, area, color)
        }
    };
    let caption = chart.caption.as_ref().map_or_else(String::new, |text| format!("({text})\n"));
    format!("{}\n{body}{caption}", chart.title)
}

fn color_code(index: u8) -> String {
    format!("\x1b[38;5;{index}m")
}

fn draw_bars(groups: &[BarGroup], legend: &[String], width: usize, color: bool) -> String {
    let pad = |text: &str, width: usize| format!("{text}{}", " ".repeat(width - text.width()));
    let labels: Vec<_> =
        groups.iter().map(|group| truncate_end(&group.label, LABEL_WIDTH_MAX)).collect();
    let label_width = labels.iter().map(|label| label.width()).max().unwrap_or(0);
    // The title names a single series.
    let names = legend.iter().filter(|_| legend.len() > 1);
    let names: Vec<_> =
        names.map(|name| format!(" {}", truncate_end(name, LABEL_WIDTH_MAX / 2))).collect();
    let name_width = names.iter().map(|name| name.width()).max().unwrap_or(0);
    let values = || groups.iter().flat_map(|group| group.bars.iter().map(|(_, value)| *value));
    let value_width = values().map(|value| show(value).len()).max().unwrap_or(0);
    let room = width.saturating_sub(label_width + name_width + value_width + 4).max(BAR_WIDTH_MIN);
    // Bars begin at zero, or their lengths would mislead.
    let (low, high) = (values().fold(0.0, f64::min), values().fold(0.0, f64::max));
    let scale = if high > low { room as f64 / (high - low) } else { 0.0 };
    let zero = if low < 0.0 { ((-low * scale).round() as usize).min(room) } else { 0 };
    let mut text = String::new();
    for (group, label) in groups.iter().zip(&labels) {
        for &(series, value) in &group.bars {
            let bar = if value < 0.0 {
                let len = ((-value * scale).round() as usize).min(zero);
                format!("{}{}", " ".repeat(zero - len), "█".repeat(len))
            } else {
                let eighths = ((value * scale * 8.0).round() as usize).min(room * 8);
                format!("{}{}{}", " ".repeat(zero), "█".repeat(eighths / 8), EIGHTHS[eighths % 8])
            };
            let bar =
                if color { format!("{}{bar}{RESET}", color_code(PALETTE[series])) } else { bar };
            let name = pad(names.get(series).map_or("", String::as_str), name_width);
            let (label, value) = (pad(label, label_width), show(value));
            text.push_str(format!("{label}{name} {value:>value_width$} {bar}").trim_end());
            text.push('\n');
        }
    }
    text
}

fn draw_legend(legend: &[String], width: usize, color: bool) -> String {
    if legend.len() < 2 {
        return String::new();
    }
    let (mut text, mut used) = (String::new(), 0);
    for (idx, name) in legend.iter().enumerate() {
        let name = truncate_end(name, LABEL_WIDTH_MAX);
        if used > 0 && used + name.width() + 2 > width {
            text.push('\n');
            used = 0;
        } else if used > 0 {
            text.push_str("   ");
        }
        let sign = match color {
            true => format!("{}█{RESET}", color_code(PALETTE[idx])),
            false => SIGNS[idx].to_string(),
        };
        text.push_str(&format!("{sign} {name}"));
        used += name.width() + 5;
    }
    text + "\n"
}

fn draw_points(points: &Points, area: Rect, color: bool) -> String {
    let (x_low, x_high) = bounds(points.all().map(|point| point.0));
    let (y_low, y_high) = round_bounds(bounds(points.all().map(|point| point.1)));
    let datasets = points.series.iter().enumerate().map(|(idx, series)| {
        Dataset::default()
            .marker(if color || idx == 0 { Marker::Braille } else { Marker::Dot })
            .graph_type(if points.is_joined { GraphType::Line } else { GraphType::Scatter })
            .style(Color::Indexed(PALETTE[idx]))
            .data(series)
    });
    // The widget spaces labels evenly, so it only reserves the line for those of x.
    let x_axis = Axis::default().title(points.x_name.clone()).labels(["", ""]);
    let y_axis = Axis::default().labels([y_low, (y_low + y_high) / 2.0, y_high].map(show));
    let mut buffer = Buffer::empty(area);
    Widgets::new(datasets.collect())
        .x_axis(x_axis.bounds([x_low, x_high]))
        .y_axis(y_axis.bounds([y_low, y_high]))
        .legend_position(None)
        .render(area, &mut buffer);
    draw_x_ticks(points, (x_low, x_high), &mut buffer);
    let mut text = String::new();
    for y in 0..area.height {
        let mut current = Color::Reset;
        let mut x = 0;
        while x < area.width {
            let cell = &buffer[(x, y)];
            if color && cell.fg != current {
                match cell.fg {
                    Color::Indexed(index) => text.push_str(&color_code(index)),
                    _ => text.push_str(RESET),
                }
                current = cell.fg;
            }
            let series = PALETTE.iter().position(|index| cell.fg == Color::Indexed(*index));
            text.push_str(match series {
                Some(series) if cell.symbol() == DOT => SIGNS[series],
                _ => cell.symbol(),
            });
            x += cell.symbol().width().max(1) as u16;
        }
        text.truncate(text.trim_end_matches(' ').len());
        if current != Color::Reset {
            text.push_str(RESET);
        }
        text.push('\n');
    }
    text
}

/// Marks ticks on the x axis and labels them, except where labels would overlap.
fn draw_x_ticks(points: &Points, (low, high): (f64, f64), buffer: &mut Buffer) {
    let (width, axis) = (buffer.area.width, buffer.area.height - 2);
    let first = (0..width).find(|x| buffer[(*x, axis)].symbol() == "─").unwrap_or(0);
    let mut free = 0;
    for (x, label) in x_ticks(points, usize::from(width - first) / TICK_WIDTH) {
        let share = ((x - low) / (high - low)).clamp(0.0, 1.0);
        let column = first + (share * f64::from(width - 1 - first)).round() as u16;
        let len = label.len() as u16;
        let start = column.saturating_sub(len / 2).min(width.saturating_sub(len));
        if start >= free {
            buffer[(column, axis)].set_symbol("┬");
            buffer.set_string(start, axis + 1, &label, Style::default());
            free = start + len + 1;
        }
    }
}
