// The operator console.

import "../shared/base.css";
import "./kit/kit.css";
import "./console.css";

import { type JSX, render } from "preact";
import { sessionStore, useStore } from "./kit";
import { Shell } from "./shell";
import { SignIn } from "./sign-in";

function Console(): JSX.Element {
    const session = useStore(sessionStore);
    return typeof session === "string" ? <SignIn state={session} /> : <Shell />;
}

render(<Console />, document.getElementById("app") ?? document.body);
