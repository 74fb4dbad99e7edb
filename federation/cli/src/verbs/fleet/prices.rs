//! `muster prices import`: streams price lists into a PriceBook. One refused line stops the import unless it is partial.

mod review;

use std::fs::File;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use clap::{Args, Subcommand};
use http::{Method, StatusCode};
use indicatif::{ProgressBar, ProgressStyle};
use muster_api::Verbatim;
use muster_api::prices::PriceReview;
use muster_api::url::escape;
use muster_kubeapi::kinds::{parse_duration, parse_time};
use muster_model::{DurationMs, MicroUsd, TimeMs};
use muster_prices::{
    DateOrder, DecimalMark, Import, ImportOptions, Notation, PriceList, PriceReader, merge, read_book,
};
use serde_json::{Value, json};

use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::print::count::counted;
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::TableFormat;
use crate::verbs::print::screen::{self, harmless};
use crate::verbs::requests::hub::HubArgs;

const BOOKS: &str = "/apis/muster.sh/v1alpha1/pricebooks";
/// Maximum number of attempts when an update of the book conflicts.
const TRIES: u32 = 5;
/// Maximum rows in a table of changes; the rest are only counted.
const ROWS_MAX: usize = 200;

/// Arguments of `muster prices`.
#[derive(Args)]
pub struct PricesArgs {
    #[command(subcommand)]
    command: PricesCommand,
}

#[derive(Subcommand)]
enum PricesCommand {
    /// Import prices from files into a PriceBook
    #[command(after_help = EXIT_CODES)]
    Import(Box<ImportArgs>),
}

const EXIT_CODES: &str = "\
Formats, recognised by their content:
  AWS        the EC2 price list (CSV, JSON); describe-spot-price-history (JSON, text, table)
  Azure      retail prices (JSON pages)
  GCP        SKUs of Compute Engine (JSON pages)
  SkyPilot   vms.csv of a catalog
  OpenCost   custom pricing (default.json, CSV)
  Tables     provider, region, gpuModel, onDemand, spot, asOf: US dollars per GPU and hour
             instance_type, region, od_usd_h, spot_usd_h: per machine and hour
             fromProvider, fromRegion, toProvider, toRegion, perGiB, gbps; or src, dest, cost

Exit code: 0 if every line was accepted, 1 if some were refused. Then nothing is stored, unless --partial is given.";

#[derive(Args)]
struct ImportArgs {
    /// Price lists; - is standard input
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// The provider of rows that name none, such as onprem or lambda
    #[arg(long, value_name = "NAME", value_parser = name)]
    provider: Option<String>,
    /// The PriceBook, created if missing [default: --provider, else the list's cloud, else own]
    #[arg(long, value_name = "NAME")]
    book: Option<String>,
    /// Date for undated prices [default: the date in the file's name, as in prices-2026-07.csv, else its modification
    /// time]
    #[arg(long, value_name = "DATE")]
    as_of: Option<String>,
    /// Source of the prices [default: the file's name]
    #[arg(long, value_name = "TEXT")]
    source: Option<String>,
    /// The region of rows that name none
    #[arg(long, value_name = "REGION", value_parser = name)]
    region: Option<String>,
    /// Import prices of these regions only
    #[arg(long, value_name = "REGION,...", value_delimiter = ',')]
    only: Vec<String>,
    /// Refuse prices older than this; plans mark imported prices as stale at this age
    #[arg(long, value_name = "DURATION", default_value = "90d")]
    max_age: String,
    /// Refuse prices that differ from the last good one by more than this factor
    #[arg(long, value_name = "TIMES", default_value = "3")]
    max_jump: String,
    /// The GPU types that OpenCost's default.json prices
    #[arg(long, value_name = "MODEL,...", value_delimiter = ',')]
    gpu_model: Vec<String>,
    /// The id of a zone in your account, as us-east-1a=use1-az2; the book remembers it
    #[arg(long, value_name = "NAME=ID,...", value_delimiter = ',', value_parser = zone)]
    zone: Vec<(String, String)>,
    /// The decimal mark of numbers such as 1,250 [default: as the file's other numbers show]
    #[arg(long, value_name = "MARK", value_parser = ["point", "comma"])]
    decimal: Option<String>,
    /// The order in dates such as 12/1/2026 [default: as the file's other dates show]
    #[arg(long, value_name = "ORDER", value_parser = ["dmy", "mdy"])]
    date_order: Option<String>,
    /// Import the valid lines even if others are refused
    #[arg(long)]
    partial: bool,
    /// Store nothing; only show the changes and the jobs that they affect
    #[arg(long)]
    dry_run: bool,
    /// Output format of the changes
    #[arg(short, long, value_enum)]
    output: Option<TableFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs the command.
pub async fn run(args: PricesArgs) -> anyhow::Result<Exit> {
    let PricesCommand::Import(args) = args.command;
    let options = options(&args, crate::system::now())?;
    let api = args.hub.api()?;
    let mut list = read(&args.files, options)?;
    if list.lacks_speeds() {
        keep_speeds(&api, &mut list).await?;
    }
    let name = args.book.as_ref().or(args.provider.as_ref()).unwrap_or(&list.provider);
    let (mut done, effects) = store(&api, name, &list, args.dry_run).await?;
    review::add_old_prices(&mut done, effects.as_deref());
    done.notes.extend(review::unpriced(effects.as_deref()));
    let mut shown = shown(&done, name, args.dry_run);
    shown["effects"] = muster_api::to_json(&effects);
    screen::print(&TableFormat::render(args.output, &shown, |wide| {
        table(&done, name, args.dry_run, wide) + &review::tables(effects.as_deref())
    })?)?;
    print_remarks(&done);
    Ok(if done.refused.is_empty() { Exit::Done } else { Exit::No })
}

/// Gives the list the speeds of the hub's books, since a new price says nothing about a route's speed.
async fn keep_speeds(api: &Api, list: &mut PriceList) -> Result<(), Failure> {
    let reply = api.request(Method::GET, BOOKS, None).await?;
    // The import itself needs rights for one book only.
    if reply.status == StatusCode::FORBIDDEN {
        return Ok(());
    }
    let books = reply.json()?;
    for book in books["items"].as_array().into_iter().flatten().filter_map(|book| read_book(book).ok()) {
        list.keep_speeds(&book);
    }
    Ok(())
}

fn print_remarks(done: &Import) {
    for note in &done.notes {
        screen::warn(&format!("note: {}", harmless(note)));
    }
    for refused in done.refused.iter().take(ROWS_MAX) {
        screen::warn(&format!("refused: {}", harmless(&refused.to_string())));
    }
    if done.refusals > ROWS_MAX {
        screen::warn(&format!("and {} more", done.refusals - ROWS_MAX));
    }
    if done.is_refused {
        screen::warn("nothing is imported; correct these lines, or take the others with --partial");
    }
}

fn name(text: &str) -> Result<String, &'static str> {
    let is_name = !text.trim().is_empty() && !text.contains(char::is_control);
    is_name.then(|| text.to_owned()).ok_or("must be a name without control characters")
}

fn zone(text: &str) -> Result<(String, String), &'static str> {
    let (zone, id) = text.split_once('=').ok_or("must be a name and an id, as us-east-1a=use1-az2")?;
    Ok((name(zone)?, name(id)?))
}

/// Streams the files through the reader. All of them must exist before the first is read.
fn read(paths: &[PathBuf], options: ImportOptions) -> Result<PriceList, Failure> {
    let unreadable =
        |path: &PathBuf, error| Failure::input(harmless(&format!("{}: {error}", path.display())));
    let size = |path: &PathBuf| match std::fs::metadata(path) {
        Ok(found) if found.is_dir() => {
            Err(unreadable(path, std::io::Error::other("is a folder; name its files")))
        }
        found => found.map(|found| found.len()).map_err(|error| unreadable(path, error)),
    };
    let bar = progress(paths.iter().filter(|path| path.as_os_str() != "-").map(size).sum::<Result<_, _>>()?);
    let (now, mut reader) = (options.now, PriceReader::new(options));
    for path in paths {
        let name = path.display().to_string();
        bar.set_message(harmless(&name));
        if name == "-" {
            reader.read("standard input", Some(now), &mut bar.wrap_read(std::io::stdin().lock()));
            continue;
        }
        let file = File::open(path).map_err(|error| unreadable(path, error))?;
        let modified = file.metadata().and_then(|file| file.modified()).ok();
        let modified = modified.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        reader.read(
            &name,
            modified.map(|since| TimeMs(since.as_secs().saturating_mul(1000))),
            &mut bar.wrap_read(file),
        );
    }
    bar.finish_and_clear();
    Ok(reader.finish())
}

fn options(args: &ImportArgs, now: TimeMs) -> Result<ImportOptions, Failure> {
    let max_age = parse_duration(&args.max_age).ok().filter(|age| *age > DurationMs(0));
    let max_age = max_age.ok_or_else(|| {
        Failure::usage(format!("--max-age {:?}: must be a duration such as 90d", args.max_age))
    })?;
    let jump = muster_kubeapi::kinds::quantity::milli(&args.max_jump).ok().filter(|milli| *milli > 1_000);
    let max_jump_milli = jump.ok_or_else(|| {
        Failure::usage(format!("--max-jump {:?}: must be a number above 1, such as 3 or 1.5", args.max_jump))
    })?;
    let as_of = args.as_of.as_deref().map(|text| {
        let time = if text.len() == 10 { format!("{text}T00:00:00Z") } else { text.to_owned() };
        parse_time(&time).map_err(|_| {
            Failure::usage(format!("--as-of {text:?}: must be a day such as 2026-07-20, or an RFC 3339 time"))
        })
    });
    let mark = |word| if word == "comma" { DecimalMark::Comma } else { DecimalMark::Point };
    let order = |word| if word == "dmy" { DateOrder::DayFirst } else { DateOrder::MonthFirst };
    Ok(ImportOptions {
        provider: args.provider.clone(),
        gpu_models: args.gpu_model.clone(),
        zones: args.zone.clone(),
        partial: args.partial,
        notation: Notation {
            decimal: args.decimal.as_deref().map(mark),
            date_order: args.date_order.as_deref().map(order),
        },
        source: args.source.clone(),
        as_of: as_of.transpose()?,
        region: args.region.clone(),
        only: args.only.clone(),
        max_age,
        max_jump_milli,
        now,
    })
}

/// Returns a progress bar, hidden unless stderr is a terminal.
fn progress(bytes: u64) -> ProgressBar {
    if !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(bytes);
    // The size of a pipe is unknown.
    let template = if bytes == 0 {
        "{spinner} {bytes} {wide_msg}"
    } else {
        "{bar:30} {bytes}/{total_bytes} {eta} {wide_msg}"
    };
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar
}

/// Merges the prices into the current book and stores it, retrying on conflict. The review comes first, because it compares
/// with the old prices.
async fn store(
    api: &Api,
    name: &str,
    list: &PriceList,
    dry_run: bool,
) -> Result<(Import, Option<Verbatim<PriceReview>>), Failure> {
    let path = format!("{BOOKS}/{}", escape(name));
    for _ in 0..TRIES {
        let reply = api.request(Method::GET, &path, None).await?;
        let book = if reply.status == StatusCode::NOT_FOUND { None } else { Some(reply.json()?) };
        let done = merge(book.as_ref(), name, list)
            .map_err(|why| Failure::negative(format!("PriceBook {name}: {why}")))?;
        let effects = match (done.is_refused, dry_run) {
            (true, _) => None,
            (false, true) => review::ask(api, Some(&done.document)).await?,
            // The prices are stored, whether the review succeeds or not.
            (false, false) => review::ask(api, Some(&done.document)).await.unwrap_or_default(),
        };
        let nothing = book.is_none() && done.figures == 0 && done.document["spec"]["zones"].is_null();
        if dry_run || nothing {
            return Ok((done, effects));
        }
        let reply = match &book {
            Some(book) if done.is_refused => {
                tell(api, name, book, &done).await;
                return Ok((done, effects));
            }
            Some(_) => api.request(Method::PUT, &path, Some(&done.document)).await?,
            None => api.request(Method::POST, BOOKS, Some(&done.document)).await?,
        };
        match reply.status {
            StatusCode::CONFLICT => {}
            StatusCode::PAYLOAD_TOO_LARGE => return Err(too_large()),
            _ => {
                let stored = reply.json()?;
                tell(api, name, &stored, &done).await;
                return Ok((done, effects));
            }
        }
    }
    Err(Failure::negative(format!("PriceBook {name} keeps changing; try later")))
}

fn too_large() -> Failure {
    Failure::input(
        "the prices do not fit into one PriceBook; take the regions of your members with --only, or use more than one --book",
    )
}

/// Records an Event on the book for `kubectl describe`. A failure here does not fail the import.
async fn tell(api: &Api, name: &str, book: &Value, done: &Import) {
    let now = crate::system::now();
    let (kind, reason) =
        if done.refused.is_empty() { ("Normal", "PricesImported") } else { ("Warning", "PricesRefused") };
    let mut message = format!(
        "{} prices changed, {} lines refused, {} prices keep their last good value",
        done.changes.len(),
        done.refusals,
        done.held.len()
    );
    if let Some(first) = done.refused.first() {
        message.push_str(&format!("; first: {first}"));
    }
    message.truncate(message.floor_char_boundary(1_000));
    let event = json!({
        "apiVersion": "v1", "kind": "Event",
        "metadata": {"name": format!("{name}.{:x}", now.0), "namespace": "default"},
        "involvedObject": {"apiVersion": "muster.sh/v1alpha1", "kind": "PriceBook", "name": name, "uid": book["metadata"]["uid"]},
        "reason": reason, "message": message, "type": kind, "count": 1,
        "source": {"component": "muster prices import"},
        "firstTimestamp": now.to_string(), "lastTimestamp": now.to_string(),
    });
    let told = api.request(Method::POST, "/api/v1/namespaces/default/events", Some(&event)).await;
    if let Err(failure) = told.and_then(|reply| reply.json()) {
        screen::warn(&format!("muster: the prices are stored; their event could not be recorded: {failure}"));
    }
}

fn shown(done: &Import, name: &str, dry_run: bool) -> Value {
    let amount = |amount: Option<MicroUsd>| amount.map(|amount| amount.to_string());
    json!({
        "book": name,
        "dryRun": dry_run,
        "figures": done.figures,
        "passedOver": done.passed_over,
        "changes": done.changes.iter().map(|c| json!({
            "what": c.what, "field": c.field, "old": amount(c.old), "new": amount(c.new), "source": &*c.source,
        })).collect::<Vec<_>>(),
        "refused": done.refused.iter().map(|r| json!({"file": r.file, "line": r.line, "field": r.field, "reason": r.reason})).collect::<Vec<_>>(),
        "held": done.held,
        "refusedLines": done.refusals,
        "notes": done.notes,
    })
}

fn table(done: &Import, name: &str, dry_run: bool, wide: bool) -> String {
    let row = |c: &muster_prices::Change| {
        let amount = |amount: Option<MicroUsd>| match amount {
            None => "-".to_owned(),
            // Prices per GiB differ by fractions of a cent.
            Some(amount) if c.field == "perGiB" => format!("${amount}"),
            Some(amount) => amount.dollars(),
        };
        let mut row =
            vec![c.what.clone(), c.field.to_owned(), amount(c.old), amount(c.new), percent(c.old, c.new)];
        row.extend(wide.then(|| c.source.to_string()));
        row.iter().map(|cell| harmless(cell)).collect::<Vec<_>>()
    };
    let rows: Vec<_> = done.changes.iter().take(ROWS_MAX).map(row).collect();
    let mut header = vec!["WHAT", "PRICE", "OLD", "NEW", "CHANGE"];
    header.extend(wide.then_some("SOURCE"));
    let mut out = if rows.is_empty() { String::new() } else { format!("{}\n", grid(&header, &rows)) };
    if done.changes.len() > ROWS_MAX {
        out.push_str(&format!("and {} more\n", done.changes.len() - ROWS_MAX));
    }
    for held in &done.held {
        out.push_str(&format!("{}: the last good price stays\n", harmless(held)));
    }
    let verb = if dry_run { "would change" } else { "changed" };
    out.push_str(&format!(
        "PriceBook {name}: {} {verb}, {} refused, {} skipped, {} in total\n",
        counted(done.changes.len() as u64, "price"),
        counted(done.refusals as u64, "line"),
        done.passed_over,
        counted(done.figures as u64, "price")
    ));
    out
}

/// The change in percent, in integers.
fn percent(old: Option<MicroUsd>, new: Option<MicroUsd>) -> String {
    match (old, new) {
        (None, Some(_)) => "new".to_owned(),
        (Some(_), None) => "gone".to_owned(),
        (Some(old), Some(new)) if old.0 != 0 => {
            let tenths = (i128::from(new.0) - i128::from(old.0)) * 1000 / i128::from(old.0);
            let sign = if tenths < 0 { "-" } else { "+" };
            format!("{sign}{}.{}%", tenths.abs() / 10, tenths.abs() % 10)
        }
        _ => "-".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use muster_prices::Change;

    use super::*;

    #[test]
    fn changes_in_a_table() {
        let change = |field: &'static str, old: Option<i64>, new: Option<i64>| Change {
            what: "A100 in aws/us-east-1".to_owned(),
            field,
            old: old.map(MicroUsd),
            new: new.map(MicroUsd),
            source: "list".into(),
        };
        let done = Import {
            document: json!({}),
            changes: vec![
                change("onDemand", Some(4_000_000), Some(3_500_000)),
                change("spot", None, Some(1_000_000)),
                change("spot", Some(1_000_000), None),
            ],
            refused: Vec::new(),
            held: vec!["H100 in aws/us-east-1".to_owned()],
            passed_over: 3,
            figures: 2,
            ..Import::default()
        };
        expect![[r#"
            WHAT                    PRICE      OLD     NEW     CHANGE
            A100 in aws/us-east-1   onDemand   $4.00   $3.50   -12.5%
            A100 in aws/us-east-1   spot       -       $1.00   new
            A100 in aws/us-east-1   spot       $1.00   -       gone

            H100 in aws/us-east-1: the last good price stays
            PriceBook aws: 3 prices would change, 0 lines refused, 3 skipped, 2 prices in total
        "#]]
        .assert_eq(&table(&done, "aws", true, false));
    }
}
