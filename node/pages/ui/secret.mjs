// The secret of kvctl console. It arrives in the URL's fragment, which browsers never send, and
// survives a reload in the tab's session storage. Unlike a cookie, that is private to the port.

const NAME = "kvd-console-secret";

export let secret = null; // null: a member serves this page

// Moves the secret out of the address bar. Returns whether the URL had one.
export function takeSecret() {
    const given = /^#secret=(\w+)$/.exec(location.hash)?.[1];
    try {
        if (given) {
            sessionStorage.setItem(NAME, given);
            history.replaceState(null, "", "#/");
        }
        secret = sessionStorage.getItem(NAME);
    } catch {
        secret = given ?? secret; // the browser blocks storage
    }
    return Boolean(given);
}
