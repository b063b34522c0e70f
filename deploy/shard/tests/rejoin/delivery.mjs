// The script must reach browsers unchanged. A syntax error in config.js keeps everybody out of every meeting.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

test("script contains nothing that is replaced on its way into config.js", () => {
  const lines = readFileSync(new URL("../../rejoin.js", import.meta.url), "utf8").split("\n");

  for (const [pattern, reason] of [
    [/\\n/, "Jitsi's image turns this escape in WEB_CONFIG_PREFIX into a line break"],
    [/\$[$(]/, "Kubernetes expands this in an environment variable"],
    [/<!--|<\/script/i, "nginx inserts config.js into the page, and runs its directives"],
    [/[^ -~]/, "config.js can have any encoding"],
  ]) {
    assert.equal(lines.find((line) => pattern.test(line)), undefined, reason);
  }
});
