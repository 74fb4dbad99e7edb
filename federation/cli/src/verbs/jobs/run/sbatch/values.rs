//! Slurm's notations for times and arrays.

/// The task ids of an array.
pub(super) struct Array {
    /// Each with its first id, its last id and its step.
    ranges: Vec<(u32, u32, u32)>,
    pub(super) at_once: Option<u32>,
}

/// Reads `M`, `M:S`, `H:M:S`, `D-H`, `D-H:M` or `D-H:M:S` as seconds. No limit is 0.
pub(super) fn seconds(text: &str) -> Option<u64> {
    if ["unlimited", "infinite"].contains(&text.to_lowercase().as_str()) {
        return Some(0);
    }
    let number = |text: &str| text.parse::<u32>().ok().map(u64::from);
    let (days, clock) = text.split_once('-').map_or((None, text), |(days, clock)| (Some(days), clock));
    let parts: Vec<u64> = clock.split(':').map(number).collect::<Option<_>>()?;
    let units: &[u64] = match (days, parts.len()) {
        (_, 4..) => return None,
        (None, 1 | 2) => &[60, 1],
        _ => &[3_600, 60, 1],
    };
    let within_day: u64 = parts.iter().zip(units).map(|(part, unit)| part * unit).sum();
    Some(days.map_or(Some(0), number)? * 86_400 + within_day)
}

impl Array {
    /// Parses the value of `--array`: ids, ranges with a step, and a limit of running tasks, as in `1,3,10-20:2%4`.
    pub(super) fn parse(text: &str) -> Option<Array> {
        let (list, at_once) =
            text.split_once('%').map_or((text, None), |(list, at_once)| (list, Some(at_once)));
        let range = |item: &str| {
            let (range, step) = item.split_once(':').unwrap_or((item, "1"));
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            let (first, last, step) = (first.parse().ok()?, last.parse().ok()?, step.parse().ok()?);
            (first <= last && step > 0).then(|| (first, last - (last - first) % step, step))
        };
        let ranges = list.trim_matches(['[', ']']).split(',').map(range).collect::<Option<_>>()?;
        Some(Array { ranges, at_once: at_once.map(str::parse).transpose().ok()? })
    }

    pub(super) fn len(&self) -> u64 {
        self.ranges.iter().map(|(first, last, step)| u64::from((last - first) / step) + 1).sum()
    }

    /// Returns the lowest id, the highest id and the step.
    pub(super) fn bounds(&self) -> [u32; 3] {
        let ends = self.ranges.iter().flat_map(|(first, last, _)| [*first, *last]);
        let step = if let [(.., step)] = self.ranges[..] { step } else { 1 };
        [ends.clone().min().unwrap_or(0), ends.max().unwrap_or(0), step]
    }

    /// Returns the ids as the values of `--sweep`.
    pub(super) fn sweep(&self) -> String {
        let items = self.ranges.iter().map(|&(first, last, step)| match step {
            1 if first < last => format!("{first}..{last}"),
            _ => (first..=last).step_by(step as usize).map(|id| id.to_string()).collect::<Vec<_>>().join(","),
        });
        items.collect::<Vec<_>>().join(",")
    }
}
