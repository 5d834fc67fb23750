// Run these tests with .ci/keycloak, which installs their servers.

import { defineConfig } from "@playwright/test";
import base from "../../playwright.config";

export default defineConfig({
    ...base,
    projects: [{ name: "keycloak" }],
    outputDir: "../../test-results/keycloak",
    timeout: 600_000,
});
