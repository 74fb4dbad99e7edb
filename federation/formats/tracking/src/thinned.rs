//! A series of any length in a fixed number of points.
//!
//! Steps fall into buckets, whose width doubles when there are too many. Each bucket keeps its extremes, so no spike is lost,
//! and its mean, for smoothing.

use std::collections::BTreeSet;

use muster_mutant::mutant;

/// With three points in each, and the first and the last, a series has at most 482 points.
pub(crate) const BUCKETS_MAX: usize = 160;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    pub step: i64,
    pub value: f64,
}

#[derive(Clone, Debug)]
pub(crate) struct Thinned {
    /// Sorted by step.
    buckets: Vec<Bucket>,
    /// A bucket spans 2 to the power of this many steps.
    shift: u32,
    first: Point,
    /// The point that was written last.
    pub last: Point,
    pub count: u64,
}

/// Without any finite value, both extremes are NaN.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    low: Point,
    high: Point,
    /// A step whose value is not finite.
    gap: Option<i64>,
    /// The number of finite values.
    count: u64,
    /// Their mean, or 0.
    mean: f64,
}

impl Thinned {
    pub fn new(point: Point) -> Thinned {
        Thinned { buckets: vec![Bucket::of(point)], shift: 0, first: point, last: point, count: 1 }
    }

    pub fn add(&mut self, point: Point) {
        self.count += 1;
        // Lightning logs its placeholder for `hp_metric` at step 0 again when it tests the trained model.
        if point.step != 0 || self.last.step <= 0 {
            self.last = point;
        }
        match self
            .buckets
            .binary_search_by_key(&(point.step >> self.shift), |bucket| bucket.low.step >> self.shift)
        {
            Ok(at) => self.buckets[at].merge(Bucket::of(point)),
            Err(at) => self.buckets.insert(at, Bucket::of(point)),
        }
        self.limit(BUCKETS_MAX);
    }

    /// Widens the buckets until there are at most so many, which must be at least 2.
    pub fn limit(&mut self, buckets_max: usize) {
        while self.buckets.len() > buckets_max {
            self.shift += 1;
            self.buckets.dedup_by(|later, earlier| {
                let is_same = later.low.step >> self.shift == earlier.low.step >> self.shift;
                if is_same {
                    earlier.merge(*later);
                }
                is_same
            });
        }
    }

    /// Returns the kept points by step.
    pub fn points(&self) -> Vec<Point> {
        let mut points = vec![self.first];
        for bucket in &self.buckets {
            points.extend([bucket.low, bucket.high]);
            points.extend(bucket.gap.map(|step| Point { step, value: f64::NAN }));
        }
        points.push(self.last);
        points.sort_by_key(|point| point.step);
        // A program that repeats steps has several values at one, so equal points need not be neighbours.
        let mut seen = BTreeSet::new();
        points.retain(|point| seen.insert((point.step, point.finite().map(f64::to_bits))));
        points
    }

    /// Returns the mean of the bucket that holds a kept point.
    pub fn mean_around(&self, point: Point) -> f64 {
        let place = point.step >> self.shift;
        let at = self.buckets.partition_point(|bucket| (bucket.low.step >> self.shift) < place);
        self.buckets[at].mean
    }

    pub fn heap_bytes(&self) -> usize {
        self.buckets.capacity() * size_of::<Bucket>()
    }
}

impl Point {
    pub fn finite(self) -> Option<f64> {
        self.value.is_finite().then_some(self.value)
    }
}

impl Bucket {
    fn of(point: Point) -> Bucket {
        let extreme = Point { value: point.finite().unwrap_or(f64::NAN), ..point };
        Bucket {
            low: extreme,
            high: extreme,
            gap: extreme.value.is_nan().then_some(point.step),
            count: u64::from(point.value.is_finite()),
            mean: point.finite().unwrap_or(0.0),
        }
    }

    fn merge(&mut self, other: Bucket) {
        if self.low.value.is_nan() || other.low.value < self.low.value {
            self.low = other.low;
        }
        if self.high.value.is_nan() || (other.high.value > self.high.value && !mutant!(thinning_drops_spikes))
        {
            self.high = other.high;
        }
        self.gap = self.gap.or(other.gap);
        self.count += other.count;
        // A sum of large values could overflow.
        let share = other.count as f64 / self.count.max(1) as f64;
        self.mean = (self.mean * (1.0 - share) + other.mean * share).clamp(f64::MIN, f64::MAX);
    }
}
