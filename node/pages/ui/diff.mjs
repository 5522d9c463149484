// A line-by-line diff (Myers, "An O(ND) Difference Algorithm").

const MAX_STEPS = 500; // beyond this, the middle is shown as replaced

// Returns the index pairs of equal lines, in order, or null after too many steps.
function pairs(left, right) {
    const trace = [];
    let ends = new Map([[1, 0]]);
    for (let steps = 0; steps <= MAX_STEPS; steps++) {
        const next = new Map(ends);
        for (let k = -steps; k <= steps; k += 2) {
            const down = k === -steps || (k !== steps && ends.get(k - 1) < ends.get(k + 1));
            let x = down ? ends.get(k + 1) : ends.get(k - 1) + 1;
            let y = x - k;
            while (x < left.length && y < right.length && left[x] === right[y]) {
                x++;
                y++;
            }
            next.set(k, x);
            if (x >= left.length && y >= right.length) {
                trace.push(ends);
                return walkBack(trace, left.length, right.length);
            }
        }
        trace.push(ends);
        ends = next;
    }
    return null;
}

function walkBack(trace, x, y) {
    const same = [];
    for (let steps = trace.length - 1; steps >= 0; steps--) {
        const ends = trace[steps];
        const k = x - y;
        const down = k === -steps || (k !== steps && ends.get(k - 1) < ends.get(k + 1));
        const fromX = steps === 0 ? 0 : ends.get(down ? k + 1 : k - 1);
        const fromY = steps === 0 ? 0 : fromX - (down ? k + 1 : k - 1);
        while (x > fromX && y > fromY) {
            same.push([--x, --y]);
        }
        x = fromX;
        y = fromY;
    }
    return same.reverse();
}

// Returns the lengths of the common prefix and suffix of two lines or two lists of lines.
export function commonEnds(left, right) {
    let head = 0;
    while (head < left.length && head < right.length && left[head] === right[head]) {
        head++;
    }
    let tail = 0;
    while (
        tail < Math.min(left.length, right.length) - head &&
        left[left.length - 1 - tail] === right[right.length - 1 - tail]
    ) {
        tail++;
    }
    return [head, tail];
}

// Rows of both texts side by side: {left, right}, each {number, text} or null.
export function sideBySide(left, right) {
    const [head, tail] = commonEnds(left, right);
    const same =
        pairs(left.slice(head, left.length - tail), right.slice(head, right.length - tail)) || [];
    const anchors = [
        ...same.map(([l, r]) => [l + head, r + head]),
        [left.length - tail, right.length - tail],
    ];
    const rows = [];
    const line = (texts, at, end) => (at < end ? {number: at + 1, text: texts[at]} : null);
    const both = (l, r) =>
        rows.push({
            same: true,
            left: line(left, l, left.length),
            right: line(right, r, right.length),
        });
    let l = head;
    let r = head;
    for (let i = 0; i < head; i++) {
        both(i, i);
    }
    for (const [toL, toR] of anchors) {
        while (l < toL || r < toR) {
            rows.push({same: false, left: line(left, l, toL), right: line(right, r, toR)});
            l = Math.min(l + 1, toL);
            r = Math.min(r + 1, toR);
        }
        if (toL < left.length - tail) {
            both(l++, r++);
        }
    }
    for (let i = tail; i > 0; i--) {
        both(left.length - i, right.length - i);
    }
    return rows;
}

// Collapses unchanged lines that are far from a change into one row {hidden: count}.
export function folded(rows, around = 3) {
    const near = new Array(rows.length).fill(false);
    rows.forEach((row, at) => {
        if (!row.same) {
            near.fill(true, Math.max(0, at - around), at + around + 1);
        }
    });
    const result = [];
    for (let at = 0; at < rows.length; at++) {
        const last = result[result.length - 1];
        if (near[at]) {
            result.push(rows[at]);
        } else if (last && last.hidden) {
            last.hidden++;
        } else {
            result.push({hidden: 1});
        }
    }
    return result;
}
