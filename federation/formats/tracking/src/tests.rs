//! Files as programs write them, and as crashes leave them.

use std::path::Path;

use muster_api::curves::Selection;
use proptest::prelude::*;
use prost::Message;

use crate::events::{Event, Summary, Tagged, Tensor, checksum};
use crate::{Curves, ScalarFile};

const EVENTS: &str = "runs/events.out.tfevents.1.host";

fn record(message: &[u8]) -> Vec<u8> {
    let length = (message.len() as u64).to_le_bytes();
    [&length[..], &checksum(&length), message, &checksum(message)].concat()
}

fn event(step: i64, tagged: Tagged) -> Vec<u8> {
    record(&Event { step, summary: Some(Summary { values: vec![tagged] }) }.encode_to_vec())
}

fn loss(step: i64, value: f32) -> Vec<u8> {
    event(step, Tagged { tag: "loss".into(), simple_value: Some(value), tensor: None })
}

fn read(name: &str, bytes: &[u8], piece: usize) -> Selection {
    let mut curves = Curves::default();
    let mut file = ScalarFile::named(Path::new(name)).unwrap();
    bytes.chunks(piece).for_each(|piece| file.read(piece, &mut curves));
    file.finish(&mut curves);
    let curves = curves.compact();
    assert!(curves.bytes() < 400_000);
    curves.select(&["loss".to_owned()])
}

#[test]
fn scalars_of_both_styles_are_read_around_a_large_image() {
    let tensor =
        |tag: &str, tensor| Tagged { tag: tag.into(), simple_value: None, tensor: Some(Box::new(tensor)) };
    let bytes = [
        loss(1, 0.1),
        record(&vec![7; 3 << 20]),
        event(
            2,
            tensor(
                "loss",
                Tensor { data_type: 1, content: 0.2f32.to_le_bytes().into(), ..Tensor::default() },
            ),
        ),
        event(3, tensor("loss", Tensor { data_type: 2, doubles: vec![0.3], ..Tensor::default() })),
        event(3, tensor("histogram", Tensor { data_type: 2, doubles: vec![1.0, 2.0], ..Tensor::default() })),
        loss(4, f32::INFINITY),
    ];
    let found = read(EVENTS, &bytes.concat(), 1000);
    assert_eq!(found.series[0].values, [Some(0.1), Some(0.2), Some(0.3), None]);
    assert_eq!(found.tags, ["loss"]);
    assert!(found.warnings.is_empty());
}

#[test]
fn a_damaged_byte_costs_only_its_record() {
    for position in 0..loss(2, 2.0).len() {
        let mut damaged = loss(2, 2.0);
        damaged[position] ^= 0x10;
        let found =
            read(EVENTS, &[loss(1, 1.0), damaged, loss(3, 3.0), loss(4, 4.0)[..20].into()].concat(), 7);
        assert_eq!(found.series[0].steps, [1, 3]);
        assert_eq!(found.warnings.len(), 2, "{:?}", found.warnings);
    }
}

#[test]
fn lines_are_read_as_python_writes_them() {
    let text = "\u{feff}{\"step\": 5, \"loss\": 2, \"eval\": {\"f1\": 0.5}}\r\n\r\nnot JSON\n\
                {\"global_step\": 6, \"note\": \"a \\\" NaN\", \"loss\": NaN}\n{\"step\": 7.0, \"loss\": 1e-3}";
    let found = read("metrics.jsonl", text.as_bytes(), 3);
    assert_eq!(found.tags, ["loss", "eval/f1"]);
    assert_eq!(found.series[0].steps, [5, 6, 7]);
    assert_eq!(found.series[0].values, [Some(2.0), None, Some(0.001)]);
    assert_eq!(found.warnings.len(), 1);
}

#[test]
fn the_loss_is_kept_among_a_million_tags() {
    let mut text: String = (0..1_000_000).map(|number| format!("{{\"layer{number}\":1}}\n")).collect();
    text.push_str("{\"loss\": 3}\n");
    let found = read("metrics.jsonl", text.as_bytes(), 8 << 20);
    assert_eq!(found.tags.len(), 256);
    assert_eq!(found.series[0].last, Some(3.0));
    assert!(found.warnings[0].contains("left out"));
}

#[test]
fn a_late_placeholder_at_step_0_is_not_the_last_value() {
    let bytes = [loss(0, -1.0), loss(9, 0.5), loss(0, -1.0)].concat();
    assert_eq!(read("events.out.tfevents.1", &bytes, 100).series[0].last, Some(0.5));
}

#[test]
fn repeated_steps_give_no_point_twice() {
    let bytes = [loss(0, 4.0), loss(1, 3.0), loss(0, 2.0), loss(1, 1.0)].concat();
    assert_eq!(read("events.out.tfevents.1", &bytes, 100).series[0].steps, [0, 0, 1, 1]);
}

#[test]
fn a_spike_survives_thinning() {
    let bytes: Vec<u8> =
        (0..20_000).flat_map(|step| loss(step, if step == 7_777 { 9.0 } else { 1.0 })).collect();
    assert!(read(EVENTS, &bytes, 4096).series[0].points().any(|point| point == (7_777, Some(9.0))));
}

#[test]
fn a_block_of_zeros_hides_no_later_record() {
    let bytes = [loss(1, 1.0), vec![0; 4096], loss(2, 2.0)].concat();
    assert_eq!(read(EVENTS, &bytes, 1000).series[0].steps, [1, 2]);
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_drops_spikes_is_caught() {
    muster_mutant::mutants::assert_each_is_caught(&[("thinning_drops_spikes", a_spike_survives_thinning)]);
}

proptest! {
    #[test]
    fn thinning_keeps_the_extremes_and_invents_nothing(points in prop::collection::vec(any::<(i64, i16)>(), 1..2000), piece in 1..5000usize) {
        let bytes: Vec<u8> = points.iter().flat_map(|(step, value)| loss(*step, f32::from(*value))).collect();
        let series = read(EVENTS, &bytes, piece).series.remove(0);
        let kept: Vec<(i64, i16)> = series.points().map(|(step, value)| (step, value.unwrap() as i16)).collect();
        prop_assert!(kept.len() <= 482 && series.steps.is_sorted());
        prop_assert!(kept.iter().all(|point| points.contains(point)));
        prop_assert_eq!(kept.iter().map(|it| it.1).max(), points.iter().map(|it| it.1).max());
        prop_assert_eq!(kept.iter().map(|it| it.1).min(), points.iter().map(|it| it.1).min());
        prop_assert_eq!(series.last, points.last().map(|it| f64::from(it.1)));
    }
}

#[test]
fn spikes_do_not_distort_the_means() {
    let line = |step: u32| format!("{{\"step\": {step}, \"loss\": {}}}\n", if step % 8 == 3 { 8 } else { 0 });
    let text = Vec::from_iter((0..4096).map(line)).concat();
    let series = &read("metrics.jsonl", text.as_bytes(), 4096).series[0];
    assert_eq!(series.means.len(), series.steps.len());
    assert!(series.means.iter().all(|mean| (mean - 1.0).abs() < 1e-9), "{:?}", series.means);
}
