/**
 * The axis, zoom and tooltips of a chart, in plain JavaScript for the browser. It draws only what
 * is in view, so that many thousand bars scroll smoothly. Texts become text nodes, never markup.
 */
export const CHART_SCRIPT = `
'use strict';
const data = JSON.parse(document.getElementById('data').textContent);
const NS = 'http://www.w3.org/2000/svg';
const LEFT = 130, AXIS = 26, RIGHT = 60, ZOOM_MAX = 1e7;
const chart = document.getElementById('chart'), names = document.getElementById('names');
const tip = document.getElementById('tip');
const fit = Math.max(1e-12, (chart.clientWidth - LEFT - RIGHT) / Math.max(1, data.end));
let zoom = 1, pending = false, height = 0;

function el(name, attributes, text) {
  const node = document.createElementNS(NS, name);
  for (const [key, value] of Object.entries(attributes)) node.setAttribute(key, value);
  if (text !== undefined) node.textContent = text;
  return node;
}
function scale() { return fit * zoom; }
function x(time) { return LEFT + time * scale(); }

function addName(text, lane, lineHeight, kind) {
  const div = document.createElement('div');
  div.textContent = div.title = text;
  div.className = kind;
  div.style.cssText =
    'top:' + lane.y + 'px;height:' + lane.height + 'px;line-height:' + lineHeight + 'px';
  names.append(div);
}

function draw() {
  pending = false;
  const width = Math.max(chart.clientWidth, x(data.end) + RIGHT);
  const svg = el('svg', { width, height });
  const from = (chart.scrollLeft - 200) / scale();
  const to = (chart.scrollLeft + chart.clientWidth - LEFT + 200) / scale();
  lanes().forEach(({ y, height }, i) => {
    if (i % 2 === 0) svg.append(el('rect', { x: 0, y, width, height, fill: 'var(--lane)' }));
  });
  drawAxis(svg, from, to);
  drawBars(svg, from, to);
  const old = chart.querySelector('svg');
  if (old) old.replaceWith(svg);
  else chart.append(svg);
}

function niceStep(raw) {
  const power = 10 ** Math.floor(Math.log10(raw));
  return [1, 2, 5, 10].map((n) => n * power).find((n) => n >= raw);
}
function drawAxis(svg, from, to) {
  const step = niceStep(110 / scale());
  const last = Math.min(to, data.end);
  for (let time = Math.max(0, Math.floor(from / step) * step); time <= last; time += step) {
    svg.append(el('line', { x1: x(time), x2: x(time), y1: AXIS - 6, y2: height,
      stroke: 'var(--line)' }));
    svg.append(el('text', { x: x(time) + 4, y: 15, class: 'soft' }, timeText(time)));
  }
}

function tell(node, head, body, foot) {
  node.addEventListener('mousemove', (event) => {
    tip.textContent = '';
    for (const [name, text] of [
      ['b', head],
      ['div', body],
      ['span', foot],
    ]) {
      const part = document.createElement(name);
      part.textContent = text;
      tip.append(part);
    }
    tip.style.display = 'block';
    tip.style.left = Math.min(event.clientX + 14, innerWidth - tip.offsetWidth - 8) + 'px';
    tip.style.top = Math.min(event.clientY + 16, innerHeight - tip.offsetHeight - 8) + 'px';
  });
  node.addEventListener('mouseleave', () => {
    tip.style.display = 'none';
  });
}

function later() {
  if (!pending) {
    pending = true;
    requestAnimationFrame(draw);
  }
}
function setZoom(next, clientX) {
  const at = clientX === undefined ? chart.clientWidth / 2 : clientX;
  const time = (chart.scrollLeft + at - LEFT) / scale();
  zoom = Math.min(ZOOM_MAX, Math.max(1, next));
  draw();
  chart.scrollLeft = x(time) - at;
  later();
}

document.getElementById('in').addEventListener('click', () => setZoom(zoom * 2));
document.getElementById('out').addEventListener('click', () => setZoom(zoom / 2));
document.getElementById('all').addEventListener('click', () => {
  zoom = 1;
  draw();
  chart.scrollLeft = 0;
});
chart.addEventListener('scroll', later);
chart.addEventListener('wheel', (event) => {
  if (!event.ctrlKey && !event.metaKey) return;
  event.preventDefault();
  setZoom(zoom * 2 ** (-event.deltaY / 200), event.clientX);
}, { passive: false });
addEventListener('resize', later);
`;
