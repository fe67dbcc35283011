/** The page's own part of the script, in plain JavaScript for the browser. See `Chart.script`. */
export const SCRIPT = `
const LANE = 30,
  BAR = 18,
  BAND = 18;
const keyBox = document.getElementById('key');
const bad = new Set(data.contradiction);
let shown = [],
  rows = [],
  top0 = 0;

function endOf(call) {
  return call.open || call.to === null ? data.end : call.to;
}

/* Calls of a clerk that overlap get rows of their own. */
function layOut() {
  const key = keyBox.value;
  shown = data.calls.filter((call) => key === '' || call.keys.includes(key));
  const lanes = new Map(data.clerks.map((clerk) => [clerk, []]));
  rows = [];
  for (const call of shown) {
    const lane = lanes.get(call.clerk);
    const visualEnd = call.to === null ? data.end : call.to;
    let row = lane.findIndex((end) => end <= call.from);
    if (row < 0) row = lane.push(0) - 1;
    lane[row] = visualEnd;
    call.row = row;
  }
  top0 = AXIS + data.faults.length * BAND + 6;
  let y = top0;
  for (const [clerk, lane] of lanes) {
    if (lane.length === 0) continue;
    rows.push({ clerk, y, height: lane.length * LANE });
    y += lane.length * LANE;
  }
  const start = new Map(rows.map((row) => [row.clerk, row.y]));
  for (const call of shown) call.y = start.get(call.clerk) + call.row * LANE;
  height = y + 10;
}

function drawNames() {
  names.textContent = '';
  addName('', { y: 0, height }, LANE, '');
  data.faults.forEach(({ fault }, i) =>
    addName(fault, { y: AXIS + i * BAND, height: BAND }, BAND, 'band'));
  for (const row of rows) addName(row.clerk, row, LANE, '');
}

function timeText(time) {
  const ms = time / data.perMs;
  if (data.end / data.perMs >= 10000)
    return (ms / 1000).toFixed(scale() * data.perMs > 0.5 ? 3 : 1) + ' s';
  return ms.toLocaleString('en', { maximumFractionDigits: 3 }) + ' ms';
}

function lanes() {
  return rows;
}

function drawBars(svg, from, to) {
  drawFaults(svg, from, to);
  let drawn = 0;
  for (const call of shown) {
    if (call.from > to || endOf(call) < from) continue;
    if (++drawn > 6000 && !bad.has(call.id)) continue;
    drawCall(svg, call);
  }
}

function drawFaults(svg, from, to) {
  data.faults.forEach((fault, i) => {
    const end = fault.to === null ? data.end : fault.to;
    if (fault.from > to || end < from) return;
    const y = AXIS + i * BAND,
      wide = Math.max(2, (end - fault.from) * scale());
    svg.append(
      el('rect', {
        x: x(fault.from),
        y,
        width: wide,
        height: height - y,
        fill: 'var(--fault)',
        opacity: 0.1,
      }),
    );
    const bar = el('rect', {
      x: x(fault.from),
      y: y + 3,
      width: wide,
      height: BAND - 6,
      rx: 3,
      fill: 'var(--fault)',
      opacity: 0.85,
    });
    tell(
      bar,
      fault.label,
      fault.fault,
      timeText(fault.from) + ' to ' + (fault.to === null ? 'the end' : timeText(fault.to)),
    );
    svg.append(bar);
    const label = el(
      'text',
      { x: x(Math.max(fault.from, from + 200 / scale())) + wide + 5, y: y + 13, class: 'soft' },
      fault.label,
    );
    if (wide > 7 * fault.label.length) {
      label.setAttribute('x', x(fault.from) + 6);
      label.setAttribute('class', 'inside');
    }
    svg.append(label);
  });
}

function drawCall(svg, call) {
  const y = call.y + (LANE - BAR) / 2,
    isBad = bad.has(call.id);
  const stop = call.to === null ? data.end : call.to;
  const wide = Math.max(3, (stop - call.from) * scale());
  if (call.open) {
    svg.append(
      el('line', {
        x1: x(call.from),
        x2: x(data.end),
        y1: y + BAR / 2,
        y2: y + BAR / 2,
        stroke: 'var(--open)',
        'stroke-dasharray': '2 4',
      }),
    );
  }
  const fill = call.refused
    ? 'var(--refused)'
    : call.open
      ? 'var(--open)'
      : 'var(--' + call.kind + ')';
  const bar = el('rect', {
    x: x(call.from),
    y,
    width: wide,
    height: BAR,
    rx: 4,
    fill,
    class: 'bar',
  });
  if (bad.size > 0 && !isBad) bar.classList.add('dim');
  if (isBad) {
    bar.setAttribute('stroke', 'var(--bad)');
    bar.setAttribute('stroke-width', 3);
  }
  tell(
    bar,
    call.words,
    call.told,
    call.who +
      ' · ' +
      timeText(call.from) +
      ' to ' +
      (call.to === null ? 'never' : timeText(call.to)),
  );
  svg.append(bar);
  if (call.short && wide > 26) {
    const room = Math.floor((wide - 10) / 6.2);
    const text = call.short.length > room ? call.short.slice(0, room - 1) + '…' : call.short;
    if (room > 4) {
      const inside = el('text', { x: x(call.from) + 5, y: y + 13, class: 'inside' }, text);
      if (bad.size > 0 && !isBad) inside.setAttribute('class', 'faint');
      svg.append(inside);
    }
  }
  if (call.point !== null) {
    svg.append(el('circle', { cx: x(call.point), cy: y + BAR + 3, r: 2.5, fill: 'var(--ink)' }));
  }
}

/* Brings calls into view: they fill about half of the width. */
function show(ids) {
  const calls = data.calls.filter((call) => ids.includes(call.id));
  if (calls.length === 0) return;
  if (keyBox.value !== '' && calls.some((call) => !call.keys.includes(keyBox.value))) {
    keyBox.value = '';
    layOut();
    drawNames();
  }
  const from = Math.min(...calls.map((call) => call.from));
  const to = Math.max(...calls.map((call) => (call.to === null ? call.from : call.to)));
  const room = chart.clientWidth - LEFT;
  zoom = Math.min(ZOOM_MAX, Math.max(1, (room * 0.6) / Math.max((to - from) * fit, 1e-9)));
  draw();
  chart.scrollLeft = x((from + to) / 2) - LEFT - room / 2;
  const ys = calls.map((call) => call.y);
  chart.scrollTop = (Math.min(...ys) + Math.max(...ys)) / 2 - chart.clientHeight / 2;
  draw();
}

for (const key of data.keys) keyBox.append(new Option(key, key));
keyBox.addEventListener('change', () => {
  layOut();
  drawNames();
  draw();
});
const find = document.getElementById('find');
if (find) find.addEventListener('click', () => show(data.contradiction));
for (const button of document.querySelectorAll('.story button')) {
  button.addEventListener('click', () => show([Number(button.dataset.call)]));
}
if (data.key !== null && data.keys.includes(data.key)) keyBox.value = data.key;
layOut();
drawNames();
if (bad.size > 0) show(data.contradiction);
else {
  zoom = Math.max(1, Math.min(shown.length / 150, 1e5));
  draw();
}
`;
