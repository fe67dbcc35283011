import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import type { Cluster, ClusterActivity } from '../src/dashboard/protocol.ts';
import { Card, KeyLink, Name, nameOf, Table } from './parts.tsx';
import { count, duration, size, time } from './words.ts';

type Words = (value: number | null) => string;

/** In the order of a `Point`, after its time. */
const PLOTS: readonly (readonly [title: string, words: Words])[] = [
  ['Writes per second', count],
  ['Reads per second', count],
  ['Latency, median', duration],
  ['Latency, p99', duration],
  ['State size', size],
  ['Log size', size],
  ['Memory', size],
  ['Keys', count],
];
/** These work on both backgrounds. The dashes keep equal lines apart. */
const COLORS = ['#3f7df0', '#d9730d', '#129c83', '#c257c9', '#d6455d', '#8a8f1a', '#7c8798'];
const DASHES = [[], [7, 4], [2, 4]];
const AXIS = { stroke: '#7c8798', grid: { stroke: '#7c879830', width: 1 }, ticks: { show: false } };
const POINT_MS = 5_000;
const HOUR_MS = 3_600_000;
const HEIGHT = 140;

export function Activity(props: {
  cluster: Cluster;
  activity: ClusterActivity | undefined;
}): VNode {
  const { cluster, activity } = props;
  const series = cluster.members.map(
    ({ id }) => new Map(activity?.points[id]?.map((point) => [point[0], point])),
  );
  const all = series.flatMap((points) => [...points.keys()]);
  const endMs = Math.max(...all);
  const times: number[] = [];
  for (let atMs = Math.max(Math.min(...all), endMs - HOUR_MS); atMs <= endMs; atMs += POINT_MS)
    times.push(atMs);
  const names = cluster.members.map(({ name }) => name);
  const most = activity?.busy[0]?.perSecond;
  return (
    <>
      <div class="plots">
        {PLOTS.map(([title, words], at) => (
          <Card key={title} title={title}>
            <Plot
              key={String(names)}
              {...{ title, words, names, times }}
              lines={series.map((points) =>
                times.map((atMs) => points.get(atMs)?.[at + 1] ?? null),
              )}
            />
          </Card>
        ))}
      </div>
      <div class="halves">
        <Card title="Busiest prefixes" tools={<small>estimated from samples</small>}>
          <Table
            label="Busiest prefixes"
            rows={activity?.busy.slice(0, 12)}
            idOf={({ prefix }) => prefix}
            empty="No recent calls."
            columns={[
              [
                'Prefix',
                ({ prefix }) =>
                  prefix === '' ? <small>keys without a /</small> : <Name of={prefix} />,
              ],
              [
                'Calls per second',
                ({ perSecond }) => (
                  <>
                    {count(perSecond)} <progress aria-label="Share" value={perSecond} max={most} />
                  </>
                ),
                'figure',
              ],
            ]}
          />
        </Card>
        <Card title="Slow calls" tools={<small>samples of 100 ms or more</small>}>
          <Table
            label="Slow calls"
            rows={activity?.slow}
            idOf={({ atMs, ms }) => `${atMs} ${ms}`}
            empty="No slow calls."
            columns={[
              [
                'Call',
                ({ type, key }) => (
                  <>
                    {type} {key !== '' && <KeyLink of={key} />}
                  </>
                ),
              ],
              ['Member', ({ member }) => nameOf(cluster, member)],
              ['Time', ({ atMs }) => time(atMs), 'figure'],
              ['Took', ({ ms }) => duration(ms), 'figure'],
            ]}
          />
        </Card>
      </div>
    </>
  );
}

interface PlotProps {
  readonly title: string;
  readonly words: Words;
  readonly names: readonly string[];
  readonly times: number[];
  readonly lines: (number | null)[][];
}

/** The legend shows the values under the pointer, or else the newest ones. */
function Plot(props: PlotProps): VNode {
  const { title, words, names, times, lines } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [pointed, point] = useState<number | null>(null);
  useLayoutEffect(() => {
    const element = box.current as HTMLDivElement;
    const made = new uPlot(optionsOf(props, point), [times, ...lines], element);
    const observer = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: HEIGHT }),
    );
    observer.observe(element);
    plot.current = made;
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, []);
  const values = lines.flat().filter((value) => value !== null);
  useLayoutEffect(() => plot.current?.setData([times, ...lines]), [times.at(-1), values.length]);
  const summary = values.length === 0 ? 'no data yet' : `at most ${words(Math.max(...values))}`;
  return (
    <>
      <div class="plot" ref={box} role="img" aria-label={`${title} in the last hour: ${summary}`} />
      <ul class="legend">
        {names.map((name, at) => (
          <li style={{ borderColor: COLORS[at % COLORS.length] }}>
            <small>{name}</small> {words(lines[at]?.at(pointed ?? -1) ?? null)}
          </li>
        ))}
      </ul>
    </>
  );
}

function optionsOf(
  { words, names }: PlotProps,
  point: (index: number | null) => void,
): uPlot.Options {
  const steps =
    words === size ? { incrs: Array.from({ length: 44 }, (_, power) => 2 ** power) } : {};
  return {
    ...{ width: 200, height: HEIGHT, ms: 1, legend: { show: false } },
    cursor: { y: false, drag: { x: false }, sync: { key: 'activity' } },
    hooks: { setCursor: [({ cursor }) => point(cursor.idx ?? null)] },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - 60_000), max] },
      y: { range: (_, _min, max) => [0, (max || 1) * 1.1] },
    },
    axes: [
      {
        ...{ ...AXIS, size: 24, space: 90 },
        values: (_, ticks, _axis, _space, stepMs) =>
          ticks.map((atMs) => new Date(atMs).toTimeString().slice(0, stepMs < 60_000 ? 8 : 5)),
      },
      { ...AXIS, ...steps, size: 64, space: 24, values: (_, ticks) => ticks.map(words) },
    ],
    series: [
      {},
      ...names.map((_, at) => ({
        stroke: COLORS[at % COLORS.length] ?? '',
        dash: DASHES[at % DASHES.length] ?? [],
        width: 2,
        // A value between two gaps has no line, so each value gets a dot.
        points: { show: true, size: 3 },
      })),
    ],
  };
}
