// Runs a site's search as its pages do: nodejs search.mjs START.JS QUERY... prints the results.
import {readFileSync} from "node:fs";
import {runInNewContext} from "node:vm";

const [script, ...queries] = process.argv.slice(2);
const replies = [];
const worker = {postMessage: reply => replies.push(reply.data.items)};
runInNewContext(readFileSync(script, "utf8") + "new Worker();", {
    Blob: function (parts) { return parts; },
    URL: {createObjectURL: parts => parts.join("")},
    Worker: function (source) { runInNewContext(source, worker); },
});
for (const data of queries) {
    worker.onmessage({data: {type: 2, data}});
}
console.log(JSON.stringify(replies));
