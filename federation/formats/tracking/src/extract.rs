//! All that the hub needs from the files of a stored tree, in a form that it keeps on disk.
//!
//! ```text
//!  length, checksum, final metrics | length, checksum, thinned series
//! ```
//!
//! The final metrics come first, so that a replica can load those of all trees at its start.

use std::io::Read;

use muster_api::curves::{Selection, Series};
use prost::Message;

use crate::{Curves, Finals};

/// The curves and the final metrics of one tree.
#[derive(Clone, Debug, Default)]
pub struct Extract {
    pub finals: Finals,
    plots: Plots,
}

#[derive(Clone, PartialEq, Message)]
struct Plots {
    #[prost(message, repeated, tag = "1")]
    series: Vec<Plot>,
    #[prost(string, repeated, tag = "2")]
    warnings: Vec<String>,
}

/// A [`Series`] with NaN for the values that are not finite.
#[derive(Clone, PartialEq, Message)]
struct Plot {
    #[prost(string, tag = "1")]
    tag: String,
    #[prost(string, tag = "2")]
    folder: String,
    #[prost(uint64, tag = "3")]
    count: u64,
    #[prost(double, optional, tag = "4")]
    last: Option<f64>,
    #[prost(sint64, repeated, tag = "5")]
    steps: Vec<i64>,
    #[prost(double, repeated, tag = "6")]
    values: Vec<f64>,
    #[prost(double, repeated, tag = "7")]
    means: Vec<f64>,
}

impl Extract {
    /// `metrics_file` has the bytes of [`Finals::FILE`], and is empty if the tree has none.
    pub fn new(curves: Curves, metrics_file: &[u8]) -> Extract {
        let curves = curves.compact();
        let Selection { series, warnings, .. } = curves.select(&curves.select(&[]).tags);
        let mut finals = Finals::new(&series, metrics_file);
        finals.problem = finals.problem.or(warnings.first().cloned());
        Extract { finals, plots: Plots { series: series.into_iter().map(Plot::of).collect(), warnings } }
    }

    /// Returns all tags, and the series of the wanted ones.
    pub fn select(&self, wanted: &[String]) -> Selection {
        let all = &self.plots.series;
        Selection {
            tags: all.iter().map(|plot| plot.tag.clone()).collect(),
            series: all.iter().filter(|plot| wanted.contains(&plot.tag)).map(Plot::series).collect(),
            warnings: self.plots.warnings.clone(),
            is_partial: false,
        }
    }

    /// Estimates the memory that it takes.
    pub fn bytes(&self) -> usize {
        let encoded = self.finals.encoded_len() + self.plots.encoded_len();
        2 * encoded + (self.plots.series.len() + 8) * size_of::<Plot>()
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for part in [self.finals.encode_to_vec(), self.plots.encode_to_vec()] {
            bytes.extend((part.len() as u32).to_le_bytes());
            bytes.extend(checksum(&part));
            bytes.extend(part);
        }
        bytes
    }

    /// Returns `None` if the bytes are damaged or cannot be read.
    pub fn decode(from: &mut dyn Read) -> Option<Extract> {
        Some(Extract { finals: read_part(from)?, plots: read_part(from)? })
    }

    /// Like [`Extract::decode`], but leaves the series unread.
    pub fn decode_finals(from: &mut dyn Read) -> Option<Finals> {
        read_part(from)
    }
}

impl Plot {
    fn of(series: Series) -> Plot {
        let Series { tag, folder, count, last, steps, values, means } = series;
        let values = values.iter().map(|value| value.unwrap_or(f64::NAN)).collect();
        Plot { tag, folder, count, last, steps, values, means }
    }

    fn series(&self) -> Series {
        let Plot { tag, folder, count, last, steps, values, means } = self.clone();
        let values = values.into_iter().map(|value| value.is_finite().then_some(value)).collect();
        Series { tag, folder, count, last, steps, values, means }
    }
}

/// It is inverted, so that the zeros that a crash can leave are no valid empty part.
fn checksum(part: &[u8]) -> [u8; 4] {
    (!crc32c::crc32c(part)).to_le_bytes()
}

fn read_part<Part: Message + Default>(from: &mut dyn Read) -> Option<Part> {
    let mut head = [[0; 4]; 2];
    from.read_exact(head.as_flattened_mut()).ok()?;
    let length = u32::from_le_bytes(head[0]);
    let mut part = Vec::new();
    from.take(length.into()).read_to_end(&mut part).ok()?;
    if part.len() != length as usize || checksum(&part) != head[1] {
        return None;
    }
    Part::decode(part.as_slice()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ScalarFile;

    #[test]
    fn an_extract_is_read_back_whole_or_not_at_all() {
        let mut curves = Curves::default();
        let mut file = ScalarFile::named("metrics.jsonl".as_ref()).unwrap();
        file.read(b"{\"loss\": NaN}\n{\"loss\": 0.1}\n", &mut curves);
        let bytes = Extract::new(curves, br#"{"f1": 0.5}"#).encode();
        let read = Extract::decode(&mut bytes.as_slice()).unwrap();
        assert_eq!(read.select(&["loss".to_owned()]).series[0].values, [None, Some(0.1)]);
        assert_eq!(read.finals.stated[0].name, "f1");
        assert!(Extract::decode(&mut [0; 64].as_slice()).is_none());
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(Extract::decode(&mut damaged.as_slice()).is_none(), "byte {at}");
            assert!(Extract::decode(&mut &bytes[..at]).is_none(), "{at} bytes");
        }
    }
}
