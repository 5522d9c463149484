// The sign-in form, which exchanges a user name and password for an auth token.

import {Refused, signIn} from "./api.mjs";
import {fill, h} from "./dom.mjs";

const REFUSED = "etcdserver: authentication failed, invalid user ID or password";

// Resolves with the user name after a successful sign-in.
export function signInForm(parent, why) {
    return new Promise((resolve) => {
        const name = h("input", {
            id: "name",
            autocomplete: "username",
            required: true,
            autocapitalize: "none",
            spellcheck: "false",
        });
        const password = h("input", {
            id: "password",
            type: "password",
            autocomplete: "current-password",
            required: true,
        });
        const message = h("p", {class: "bad", role: "alert"}, why);
        const button = h("button", {class: "main"}, "Sign in");

        async function submit(event) {
            event.preventDefault();
            button.disabled = true;
            try {
                await signIn(name.value, password.value);
                password.value = "";
                resolve(name.value);
            } catch (error) {
                if (!(error instanceof Refused)) {
                    throw error;
                }
                message.textContent =
                    error.message === REFUSED
                        ? "Invalid user name or password."
                        : error.message;
                password.select();
            }
            button.disabled = false;
        }

        fill(parent, [
            h(
                "form",
                {class: "card sign-in", onsubmit: submit},
                h("h1", {}, "Sign in"),
                h("p", {class: "quiet"}, "The console is read-only and uses your permissions."),
                h("label", {for: "name"}, "User name"),
                name,
                h("label", {for: "password"}, "Password"),
                password,
                message,
                button,
            ),
        ]);
        name.focus();
    });
}
