//! Chart rendering to images: SVG, PNG, or an HTML page with embedded SVG.
//!
//! Every bar shows its label and value. Bars are horizontal if those do not fit side by side.

use std::collections::{HashMap, HashSet};
use std::ops::Range;
use std::path::Path;

use plotters::coord::Shift;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};
use swath_common::error::{Error, Result};
use swath_output::{escape, truncate_end};

use super::axis::{bounds, show, x_ticks};
use super::font::{self, label_font, label_width};
use super::{BarGroup, Chart, Points, SERIES_MAX, Shape};

const WIDTH: i32 = 960;
/// The height of the plot with its axes, unless horizontal bars need more.
const PLOT_HEIGHT: i32 = 480;
const TITLE_HEIGHT: i32 = 44;
const LINE_HEIGHT: i32 = 20;
const MARGIN: i32 = 16;
/// The space between a label and what it describes.
const GAP: i32 = 6;
const AXIS_HEIGHT: i32 = 28;
const LINE_WIDTH: u32 = 2;
const TICKS_MAX: usize = 8;
/// Longer labels and captions are truncated, in characters.
const LABEL_LEN_MAX: usize = 40;
const CAPTION_LEN_MAX: usize = 130;
const GRID: RGBColor = RGBColor(220, 220, 220);
/// Okabe and Ito's palette for color-blind readers, with the most distinct colors first. Gray
/// replaces black, which looks like the axes, and olive replaces yellow, which is faint on white.
const PALETTE: [RGBColor; SERIES_MAX] = [
    RGBColor(0x00, 0x72, 0xb2),
    RGBColor(0xe6, 0x9f, 0x00),
    RGBColor(0x00, 0x9e, 0x73),
    RGBColor(0xcc, 0x79, 0xa7),
    RGBColor(0xd5, 0x5e, 0x00),
    RGBColor(0x56, 0xb4, 0xe9),
    RGBColor(0x80, 0x80, 0x80),
    RGBColor(0x99, 0x99, 0x33),
];

/// The file format of a chart image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ImageFormat {
    /// Scalable Vector Graphics.
    Svg,
    /// Portable Network Graphics.
    Png,
    /// A self-contained page.
    Html,
}

impl ImageFormat {
    /// The format for a file's extension.
    pub(crate) fn from_path(path: &Path) -> Option<Self> {
        match path.extension()?.to_str()?.to_lowercase().as_str() {
            "svg" => Some(ImageFormat::Svg),
            "png" => Some(ImageFormat::Png),
            "html" | "htm" => Some(ImageFormat::Html),
            _ => None,
        }
    }
}

pub(super) fn draw(chart: &Chart, format: ImageFormat) -> Result<Vec<u8>> {
    match format {
        ImageFormat::Svg => svg(chart).map(String::into_bytes),
        ImageFormat::Png => png(chart),
        ImageFormat::Html => {
            let title = escape(&chart.title);
            let svg = svg(chart)?;
            Ok(format!(
                "<!doctype html>\n<html lang=\"en\">\n<head><meta charset=\"utf-8\">\
                 <title>{title}</title></head>\n<body>\n{svg}\n</body>\n</html>\n"
            )
            .into_bytes())
        }
    }
}

fn svg(chart: &Chart) -> Result<String> {
    let (layout, mut text) = (Layout::new(chart), String::new());
    paint(
        chart,
        &layout,
        stroke_path,
        &SVGBackend::with_string(&mut text, layout.size()).into_drawing_area(),
    )?;
    Ok(text)
}

fn png(chart: &Chart) -> Result<Vec<u8>> {
    let layout = Layout::new(chart);
    let size = layout.size();
    let mut pixels = vec![0; size.0 as usize * size.1 as usize * 3];
    paint(
        chart,
        &layout,
        stroke_pixels,
        &BitMapBackend::with_buffer(&mut pixels, size).into_drawing_area(),
    )?;
    let mut bytes = Vec::new();
    let mut encoder = png::Encoder::new(&mut bytes, size.0, size.1);
    encoder.set_color(png::ColorType::Rgb);
    let mut writer = encoder.write_header().map_err(failed)?;
    writer.write_image_data(&pixels).map_err(failed)?;
    writer.finish().map_err(failed)?;
    Ok(bytes)
}

/// Draws a line through points that are given in pixels.
type Stroke<B> = fn(&DrawingArea<B, Shift>, &[(i32, i32)], RGBColor) -> Result<()>;

/// Segment by segment, because a thick polyline grows spikes at sharp turns.
fn stroke_path<B: DrawingBackend>(
    root: &DrawingArea<B, Shift>,
    points: &[(i32, i32)],
    color: RGBColor,
) -> Result<()> {
    let style = color.stroke_width(LINE_WIDTH);
    let mut segments = points.windows(2).map(|ends| PathElement::new(ends.to_vec(), style));
    segments.try_for_each(|segment| root.draw(&segment).map_err(failed))
}

/// The thick lines of plotters' bitmaps are not antialiased, so each pixel is blended here by its
/// distance from the line.
fn stroke_pixels<B: DrawingBackend>(
    root: &DrawingArea<B, Shift>,
    points: &[(i32, i32)],
    color: RGBColor,
) -> Result<()> {
    let reach = f64::from(LINE_WIDTH) / 2.0 + 0.5;
    let mut coverage: HashMap<(i32, i32), f64> = HashMap::new();
    let segments: HashSet<_> = points.windows(2).map(|ends| (ends[0], ends[1])).collect();
    for (from, to) in segments {
        for pixel in pixels_near(from, to) {
            let share = (reach - distance_from_segment(pixel, from, to)).min(1.0);
            if share > 0.0 {
                let covered = coverage.entry(pixel).or_default();
                *covered = covered.max(share);
            }
        }
    }
    coverage
        .iter()
        .try_for_each(|(at, share)| root.draw_pixel(*at, &color.mix(*share)).map_err(failed))
}

/// The pixels around a segment, step by step along its longer direction.
fn pixels_near(from: (i32, i32), to: (i32, i32)) -> impl Iterator<Item = (i32, i32)> {
    const AROUND: i32 = LINE_WIDTH as i32;
    let dx = to.0 - from.0;
    let dy = to.1 - from.1;
    let is_steep = dy.abs() > dx.abs();
    let step_count = dx.abs().max(dy.abs()).max(1);
    (-1..=step_count + 1).flat_map(move |step| {
        let x = from.0 + dx * step / step_count;
        let y = from.1 + dy * step / step_count;
        (-AROUND..=AROUND).map(move |side| if is_steep { (x + side, y) } else { (x, y + side) })
    })
}

fn distance_from_segment(pixel: (i32, i32), from: (i32, i32), to: (i32, i32)) -> f64 {
    let x = f64::from(pixel.0 - from.0);
    let y = f64::from(pixel.1 - from.1);
    let dx = f64::from(to.0 - from.0);
    let dy = f64::from(to.1 - from.1);
    let along = ((x * dx + y * dy) / (dx * dx + dy * dy).max(1.0)).clamp(0.0, 1.0);
    (x - along * dx).hypot(y - along * dy)
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::internal(format!("cannot render the chart: {error}"))
}

/// From top to bottom: the title, the legend, the plot and the caption.
struct Layout {
    /// The position and text of each entry.
    legend: Vec<((i32, i32), String)>,
    plot: Range<i32>,
    is_horizontal: bool,
    caption: Vec<String>,
}

impl Layout {
    fn new(chart: &Chart) -> Self {
        let (mut legend, mut x, mut top) = (Vec::new(), WIDTH, TITLE_HEIGHT);
        // The title names a single series.
        for name in chart.legend.iter().filter(|_| chart.legend.len() > 1) {
            let name = truncate_end(name, LABEL_LEN_MAX);
            let width = label_width(&name) + 2 * LINE_HEIGHT;
            if x + width > WIDTH {
                (x, top) = (2 * MARGIN, top + LINE_HEIGHT);
            }
            legend.push(((x, top - LINE_HEIGHT / 2), name));
            x += width;
        }
        let (is_horizontal, height) = match &chart.shape {
            Shape::Bars(groups) if !fit_side_by_side(groups) => {
                (true, slot_count(groups) as i32 * LINE_HEIGHT + AXIS_HEIGHT + 2 * MARGIN)
            }
            _ => (false, 0),
        };
        let parts = chart.caption.iter().flat_map(|caption| caption.split_inclusive("; "));
        let caption = parts.map(|part| truncate_end(part, CAPTION_LEN_MAX)).collect();
        Layout { legend, plot: top..top + height.max(PLOT_HEIGHT), is_horizontal, caption }
    }

    fn size(&self) -> (u32, u32) {
        (WIDTH as u32, (self.plot.end + self.caption.len() as i32 * LINE_HEIGHT + GAP) as u32)
    }
}

/// The slots between two groups of bars. Each bar takes one slot.
fn group_gap(groups: &[BarGroup]) -> f64 {
    if groups.iter().any(|group| group.bars.len() > 1) { 0.6 } else { 0.0 }
}

fn slot_count(groups: &[BarGroup]) -> f64 {
    bar_values(groups).count() as f64 + group_gap(groups) * groups.len() as f64
}

fn bar_values(groups: &[BarGroup]) -> impl Iterator<Item = f64> + Clone {
    groups.iter().flat_map(|group| group.bars.iter().map(|(_, value)| *value))
}

/// Whether vertical bars are wide enough for their labels and values.
fn fit_side_by_side(groups: &[BarGroup]) -> bool {
    let (low, high) = bounds(bar_values(groups).chain([0.0]));
    let slot = f64::from(WIDTH - 2 * MARGIN - y_axis_width(low, high)) / slot_count(groups);
    let fits = |text: &str, slots: usize| f64::from(label_width(text) + GAP) <= slot * slots as f64;
    groups.iter().all(|group| fits(&truncate_end(&group.label, LABEL_LEN_MAX), group.bars.len()))
        && bar_values(groups).all(|value| fits(&show(value), 1))
}

fn y_axis_width(low: f64, high: f64) -> i32 {
    (label_width(&show(low)).max(label_width(&show(high))) + 3 * GAP).max(72)
}

fn paint_text<B: DrawingBackend>(
    root: &DrawingArea<B, Shift>,
    text: &str,
    at: (i32, i32),
    anchor: HPos,
) -> Result<()> {
    let style = TextStyle::from(label_font()).pos(Pos::new(anchor, VPos::Center));
    root.draw_text(text, &style, at).map_err(failed)
}

fn paint<B: DrawingBackend>(
    chart: &Chart,
    layout: &Layout,
    stroke: Stroke<B>,
    root: &DrawingArea<B, Shift>,
) -> Result<()> {
    root.fill(&WHITE).map_err(failed)?;
    let style = TextStyle::from(font::sized(22.0)).pos(Pos::new(HPos::Center, VPos::Center));
    root.draw_text(&truncate_end(&chart.title, 90), &style, (WIDTH / 2, TITLE_HEIGHT / 2))
        .map_err(failed)?;
    for (((x, y), name), color) in layout.legend.iter().zip(PALETTE) {
        let swatch = Rectangle::new([(*x, y - 6), (x + 14, y + 6)], color.filled());
        root.draw(&swatch).map_err(failed)?;
        paint_text(root, name, (x + LINE_HEIGHT, *y), HPos::Left)?;
    }
    for (idx, line) in (0..).zip(&layout.caption) {
        let y = layout.plot.end + idx * LINE_HEIGHT + LINE_HEIGHT / 2;
        paint_text(root, line, (MARGIN, y), HPos::Left)?;
    }
    let plot = root.margin(layout.plot.start, layout.size().1 as i32 - layout.plot.end, 0, 0);
    match &chart.shape {
        Shape::Bars(groups) => paint_bars(groups, layout.is_horizontal, root, &plot),
        Shape::Points(points) => paint_points(points, stroke, root, &plot),
    }?;
    root.present().map_err(failed)
}

fn paint_bars<B: DrawingBackend>(
    groups: &[BarGroup],
    is_horizontal: bool,
    root: &DrawingArea<B, Shift>,
    plot: &DrawingArea<B, Shift>,
) -> Result<()> {
    let labels: Vec<String> =
        groups.iter().map(|group| truncate_end(&group.label, LABEL_LEN_MAX)).collect();
    let (low, high) = bounds(bar_values(groups).chain([0.0]));
    // The value is written beyond the end of the bar.
    let room = (high - low) * if is_horizontal { 0.2 } else { 0.07 };
    let values = (if low < 0.0 { low - room } else { low })..high + room;
    let slots = slot_count(groups);
    let (x_range, y_range, left) = if is_horizontal {
        let widest = labels.iter().map(|label| label_width(label)).max().unwrap_or(0);
        (values, 0.0..slots, (widest + GAP).min(WIDTH / 2))
    } else {
        (0.0..slots, values, y_axis_width(low, high))
    };
    let (x_start, y_start) = (x_range.start, y_range.start);
    let point =
        |slot: f64, value: f64| if is_horizontal { (value, slots - slot) } else { (slot, value) };
    let mut context = ChartBuilder::on(plot)
        .margin(MARGIN)
        .x_label_area_size(AXIS_HEIGHT)
        .y_label_area_size(left)
        .build_cartesian_2d(x_range, y_range)
        .map_err(failed)?;
    context
        .configure_mesh()
        .max_light_lines(0)
        .bold_line_style(GRID)
        .x_labels(if is_horizontal { TICKS_MAX - 2 } else { 0 })
        .y_labels(if is_horizontal { 0 } else { TICKS_MAX })
        .x_label_formatter(&|x| show(*x))
        .y_label_formatter(&|y| show(*y))
        .label_style(label_font())
        .draw()
        .map_err(failed)?;
    let mut slot = group_gap(groups) / 2.0;
    for (group, label) in groups.iter().zip(&labels) {
        let middle = slot + group.bars.len() as f64 / 2.0;
        if is_horizontal {
            let (x, y) = context.backend_coord(&point(middle, x_start));
            paint_text(root, label, (x - GAP, y), HPos::Right)?;
        } else {
            let (x, y) = context.backend_coord(&point(middle, y_start));
            paint_text(root, label, (x, y + AXIS_HEIGHT / 2), HPos::Center)?;
        }
        for &(series, value) in &group.bars {
            let corners = [point(slot + 0.08, 0.0), point(slot + 0.92, value)];
            let bar = Rectangle::new(corners, PALETTE[series].filled());
            context.plotting_area().draw(&bar).map_err(failed)?;
            let (x, y) = context.backend_coord(&point(slot + 0.5, value));
            let (at, anchor) = match (is_horizontal, value < 0.0) {
                (true, false) => ((x + GAP, y), HPos::Left),
                (true, true) => ((x - GAP, y), HPos::Right),
                (false, false) => ((x, y - 2 * GAP), HPos::Center),
                (false, true) => ((x, y + 2 * GAP), HPos::Center),
            };
            paint_text(root, &show(value), at, anchor)?;
            slot += 1.0;
        }
        slot += group_gap(groups);
    }
    Ok(())
}

fn paint_points<B: DrawingBackend>(
    points: &Points,
    stroke: Stroke<B>,
    root: &DrawingArea<B, Shift>,
    plot: &DrawingArea<B, Shift>,
) -> Result<()> {
    let widened = |(low, high): (f64, f64), share: f64| {
        low - (high - low) * share..high + (high - low) * share
    };
    let (y_low, y_high) = bounds(points.all().map(|point| point.1));
    let x_range = widened(bounds(points.all().map(|point| point.0)), 0.03);
    let y_range = widened((y_low, y_high), 0.05);
    let mut context = ChartBuilder::on(plot)
        .margin(MARGIN)
        .x_label_area_size(AXIS_HEIGHT + LINE_HEIGHT)
        .y_label_area_size(y_axis_width(y_low, y_high))
        .build_cartesian_2d(x_range, y_range.clone())
        .map_err(failed)?;
    context
        .configure_mesh()
        .max_light_lines(0)
        .bold_line_style(GRID)
        .x_desc(points.x_name.as_str())
        .x_labels(0)
        .y_labels(TICKS_MAX)
        .y_label_formatter(&|y| show(*y))
        .label_style(label_font())
        .draw()
        .map_err(failed)?;
    for (x, label) in x_ticks(points, TICKS_MAX) {
        let top = context.backend_coord(&(x, y_range.end));
        let (x, y) = context.backend_coord(&(x, y_range.start));
        root.draw(&PathElement::new(vec![top, (x, y)], GRID)).map_err(failed)?;
        root.draw(&PathElement::new(vec![(x, y), (x, y + GAP)], BLACK)).map_err(failed)?;
        paint_text(root, &label, (x, y + 3 * GAP), HPos::Center)?;
    }
    for (series, color) in points.series.iter().zip(PALETTE) {
        if points.is_joined && series.len() > 1 {
            let pixels = Vec::from_iter(series.iter().map(|point| context.backend_coord(point)));
            stroke(root, &pixels, color)?;
        } else {
            let dots = series.iter().map(|point| Circle::new(*point, 3, color.filled()));
            context.draw_series(dots).map_err(failed)?;
        }
    }
    Ok(())
}
