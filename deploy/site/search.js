// The manual's search, as a worker for the Material theme. search_index.py puts lunr and SECTIONS
// before this file. A query is plain words, so a question or a pasted error works too.

const SETUP = 0, READY = 1, RESULT = 3; // the theme's message types
const FIELD_WEIGHTS = {title: 2.5, questions: 2, page: 0.7, text: 1};
const INEXACT_WEIGHT = 0.7; // of a synonym, or the completion of the last word
// These pages mention nearly every term, but teach no task.
const REFERENCE = /^(api|benchmarks|errors|glossary|kvctl|libkvd|log-events|metrics)\./;
const REFERENCE_WEIGHT = 0.7;
const MAX_SECTIONS = 60;
const EXCERPT_LENGTH = 220;

// lunr's own list would drop "get", "who" and "no".
const STOP_WORDS = new Set(("a an and are as at be by can do does for from how i if in is it its " +
    "me my of on or our s should that the their them this to was we what when which with you " +
    "your").split(" "));
// Terms that people write as one word or as two.
const COMPOUNDS = new RegExp("\\b(" + [
    "roll back", "roll out", "back up", "set up", "shut down", "fail over", "data centers?",
    "host names?", "file systems?", "read only", "off site", "red hat",
].join("|").replaceAll(" ", "[ -]") + ")\\b", "g");
const SYNONYMS = [
    "member node server machine", "delete remove", "show see list print", "add create",
    "prefix folder directory path", "configuration config settings", "certificate cert",
    "tls ssl https", "authentication auth", "application app service program", "memory ram",
    "change edit update modify", "dead died failed down lost", "permission access rights",
    "undo revert rollback", "restore recover", "maximum max limit", "big large size",
    "administrator admin", "kubernetes k8s", "go golang", "lock mutex", "environment env",
    "datacenter region zone", "rhel redhat centos rocky", "multi multiple several",
    "schedule nightly daily hourly", "archive tarball", "verify check validate",
    "health healthcheck",
].map(terms);

function words(text) {
    const joined = text.toLowerCase().replace(COMPOUNDS, found => found.replace(/[ -]/, ""));
    return (joined.match(/[a-z0-9]+/g) || []).filter(word => !STOP_WORDS.has(word));
}

function terms(text) {
    return words(text).map(word => lunr.stemmer(new lunr.Token(word)).toString());
}

function buildIndex() {
    const builder = new lunr.Builder();
    for (const [name, boost] of Object.entries(FIELD_WEIGHTS)) {
        builder.field(name, {boost, extractor: section => terms(section[name])});
    }
    builder.b(0.4); // a long section is hardly less relevant than a short one
    SECTIONS.forEach((section, id) => builder.add({...section, id}));
    return builder.build();
}

// The score of each section that has the term or an inexact match of it.
function scoresOf(index, term, isLast) {
    const inexact = SYNONYMS.filter(group => group.includes(term)).flat();
    const scores = new Map();
    if (isLast && !(term in index.invertedIndex)) {
        inexact.push(term + "*");
    }
    for (const variant of new Set([term, ...inexact])) {
        for (const {ref, score} of index.query(query => query.term(variant))) {
            const weighted = variant === term ? score : score * INEXACT_WEIGHT;
            scores.set(ref, Math.max(scores.get(ref) || 0, weighted));
        }
    }
    return scores;
}

// Best first. A section with all of the terms beats one that has a single term in its heading.
function rank(index, wanted) {
    const byTerm = wanted.map((term, i) => scoresOf(index, term, i === wanted.length - 1));
    return SECTIONS.map((section, id) => {
        const scores = byTerm.map(found => found.get(String(id))).filter(Boolean);
        const weight = REFERENCE.test(section.location) ? REFERENCE_WEIGHT : 1;
        return {...section, score: scores.reduce((a, b) => a + b, 0) * scores.length * weight};
    }).filter(hit => hit.score > 0).sort((a, b) => b.score - a.score).slice(0, MAX_SECTIONS);
}

// The theme inserts titles and texts as HTML.
function marked(text, wanted) {
    return text.replace(/([a-z0-9]+)|[&<>]/gi, (found, word) => {
        if (!word) {
            return `&#${found.charCodeAt(0)};`;
        }
        return wanted.includes(terms(word)[0]) ? `<mark>${word}</mark>` : word;
    });
}

function shown({location, title, text, score = 0}, wanted) {
    const excerpt = text.length <= EXCERPT_LENGTH ? text :
        text.slice(0, EXCERPT_LENGTH).replace(/\S*$/, "…");
    return {location, score, title: marked(title, wanted), text: marked(excerpt, wanted),
            terms: {}};
}

// One list for each page, which the theme expects to include the page's opening.
function search(index, query) {
    const wanted = [...new Set(terms(query))];
    const pages = new Map();
    for (const hit of rank(index, wanted)) {
        const url = hit.location.split("#")[0];
        pages.set(url, [...pages.get(url) || [], hit]);
    }
    return [...pages].map(([url, hits]) => {
        if (!hits.some(hit => hit.location === url)) {
            hits.push({location: url, title: hits[0].page, text: ""});
        }
        return hits.map(hit => shown(hit, wanted));
    });
}

let built; // by the first query, since most visits to a page search nothing
onmessage = ({data: {type, data}}) => {
    if (type === SETUP) {
        postMessage({type: READY});
    } else {
        const items = data ? search(built ||= buildIndex(), data) : [];
        postMessage({type: RESULT, data: {items}});
    }
};
