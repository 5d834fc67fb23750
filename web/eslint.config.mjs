import js from "@eslint/js";
import hooks from "eslint-plugin-react-hooks";
import { defineConfig } from "eslint/config";
import ts from "typescript-eslint";

export default defineConfig(
    { ignores: ["dist", "client/dist", "test-results"] },
    js.configs.recommended,
    ts.configs.recommended,
    // tsc checks names in these files.
    { files: ["**/*.mjs"], rules: { "no-undef": "off" } },
    {
        files: ["src/**/*.{ts,tsx}", "client/src/**/*.ts"],
        extends: [ts.configs.recommendedTypeChecked],
        languageOptions: { parserOptions: { projectService: true } },
        plugins: { "react-hooks": { rules: hooks.rules } },
        rules: {
            "react-hooks/rules-of-hooks": "error",
            "react-hooks/exhaustive-deps": "error",
            "no-restricted-syntax": [
                "error",
                {
                    selector:
                        ":matches(Identifier, JSXIdentifier)[name=/^(dangerouslySetInnerHTML|innerHTML|outerHTML)$/]",
                    message: "Users' text must stay text. Render it with JSX.",
                },
            ],
        },
    },
);
