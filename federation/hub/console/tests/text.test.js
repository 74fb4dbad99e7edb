// The console's functions that need no browser.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { optionsOf } from '../web/lib/differences.js';
import { duration, money, quantity } from '../web/lib/format.js';
import { extent, linearAxis, logAxis, smoothed, trend } from '../web/lib/scale.js';
import { plainLog, ranges, visible } from '../web/lib/text.js';
import { textCell } from '../web/pages/costs/sheet.js';
import { curveOf } from '../web/parts/curves/lines.js';

function check(convert, cases) {
  assert.deepEqual(cases.map(([input]) => [input, convert(input)]), cases);
}

test('control characters become visible', () => {
  check(visible, [['a\tb\n', 'a\tb\n'], ['\x1b[2J\x07', '\\x1b[2J\\x07'], ['\x9b', '\\x9b'], ['a\u202eb', 'a\\u202eb'], ['日本', '日本']]);
});

test('a spreadsheet reads names as text', () => {
  check(textCell, [
    ['vision', '"vision"'],
    ['a "b", c', '"a ""b"", c"'],
    ['=1+1', `"'=1+1"`],
    ['@sum', `"'@sum"`],
    ['-2', `"'-2"`],
    ['007', `"'007"`],
    ['mar-1', `"'mar-1"`],
    ['TRUE', `"'TRUE"`],
  ]);
});

test('amounts, times and quantities are readable', () => {
  check(money, [[null, '–'], ['0.00', '$0.00'], ['0.0004', '<$0.01'], ['1234.567', '$1,234.57']]);
  check(duration, [[-3, '0s'], [59.9, '59s'], [61, '1m1s'], [3599, '59m'], [3660, '1h1m'], [200_000, '2d']]);
  check(quantity, [['', 0], ['48', 48], ['500m', 0.5], ['1G', 1e9], ['2Ki', 2048]]);
  check(ranges, [['', []], ['0-3,7', [[0, 3], [7, 7]]]]);
});

test('a log reads as in a terminal', () => {
  check(plainLog, [
    ['\x1b[1;31mred\x1b(B\x1b[m\r\n', 'red\n'],
    ['10%\r20%\r\x1b[K\nnext\x1b[3', '20%\nnext'],
    ['\x1b]8;;file:a\x1b\\link\x1b]0;open\nkept', 'link\nkept'],
  ]);
});

test('axes have round ticks, whatever the values', () => {
  check((range) => linearAxis(range).ticks.join(' '), [[[0.13, 0.58], '0.1 0.2 0.3 0.4 0.5 0.6'], [[-7, 12], '-10 -5 0 5 10 15']]);
  check((range) => logAxis(range).ticks.join(' '), [[[0.3, 4], '0.2 0.5 1 2 5'], [[0.002, 7], '0.001 0.01 0.1 1 10']]);
  for (const values of [[0], [3], [1, 1 + 1e-15], [5e-324], [1e-200, 1.7e308], [-1.7e308, 1.7e308]]) {
    for (const axis of values[0] > 0 ? [linearAxis, logAxis] : [linearAxis]) {
      const { ticks, place } = axis(extent([values]));
      assert.ok(ticks.length > 1 && ticks.length < 12 && values.map(place).every(Number.isFinite), `${values}: ${ticks}`);
    }
  }
});

test('a thinned series is smoothed by its means', () => {
  const series = { count: 6, values: [9, null, 0], means: [6, 6, 1] };
  check((weight) => trend(series, weight), [[0, [9, null, 0]], [0.5, [6, null, 2]]]);
});

test('smoothing starts at the first value, and keeps gaps', () => {
  check((weight) => smoothed([4, null, 1], weight), [[0, [4, null, 1]], [0.5, [4, null, 2]]]);
});

test('a command is split into its options', () => {
  check((line) => Object.fromEntries(optionsOf(line.split(' '))), [
    ['python -u a.py --fp16 --shift -1 --lr=2 opt.beta=3', { '--fp16': 'set', '--shift': '-1', '--lr': '2', 'opt.beta': '3', Command: 'python -u a.py' }],
    ['a --tag x --tag y $z', { '--tag': 'x y', Command: "a '$z'" }],
  ]);
});

test('a resumed curve is one line, and parallel ones are several', () => {
  const names = ([one, other, step]) => {
    const series = [{ tag: 'loss', folder: one, steps: [1] }, { tag: 'loss', folder: other, steps: [step] }];
    return [...new Set(series.map((each) => curveOf(each, series)))];
  };
  check(names, [
    [['runs/Jan31_23-00-00_a', 'runs/Feb01_00-10-00_b', 5], ['runs']],
    [['logs/version_9', 'logs/version_10', 5], ['logs']],
    [['version_0', 'version_1', 1], ['version_0', 'version_1']],
    [['train', 'valid', 5], ['train', 'valid']],
  ]);
});
