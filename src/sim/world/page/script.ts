/** The page's own part of the script, in plain JavaScript for the browser. See `Chart.script`. */
export const SCRIPT = `
const ROW = 22, BAR = 16, GAP = 10, DRAWN_MAX = 8000;

function layOut() {
  let y = AXIS, kind = '';
  for (const lane of data.lanes) {
    if (kind !== '' && lane.kind !== kind) y += GAP;
    kind = lane.kind;
    lane.y = y;
    y += lane.rows * ROW;
    lane.height = lane.rows * ROW;
    addName(lane.name, lane, ROW, lane.kind === 'fault' ? 'band' : '');
  }
  height = y + 10;
}

function timeText(time) { return (time / 1000).toFixed(scale() > 0.5 ? 3 : 1) + ' s'; }

function lanes() { return data.lanes; }

function drawBars(svg, from, to) {
  let drawn = 0;
  for (const lane of data.lanes)
    for (const bar of lane.bars)
      if (bar.from <= to && bar.to >= from && ++drawn <= DRAWN_MAX) drawBar(svg, lane, bar);
}

function drawBar(svg, lane, bar) {
  const y = lane.y + bar.row * ROW + (ROW - BAR) / 2;
  const wide = Math.max(2, (bar.to - bar.from) * scale());
  if (lane.kind === 'fault')
    svg.append(el('rect', { x: x(bar.from), y, width: wide, height: height - y,
      fill: 'var(--fault)', opacity: 0.07 }));
  const node = el('rect', { x: x(bar.from), y, width: wide, height: BAR, rx: 3,
    fill: 'var(--' + bar.color + ')' });
  const when = timeText(bar.from) + ' to ' + (bar.open ? 'the end' : timeText(bar.to));
  tell(node, bar.head, '', lane.name + ' · ' + when);
  svg.append(node);
  const room = Math.floor((wide - 8) / 6.2);
  if (bar.short && room > 2) {
    const text = bar.short.length > room ? bar.short.slice(0, room - 1) + '…' : bar.short;
    svg.append(el('text', { x: x(bar.from) + 4, y: y + 12, class: 'inside' }, text));
  }
}

layOut();
draw();
`;
