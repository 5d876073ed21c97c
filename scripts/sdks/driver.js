// Makes calls through one SDK for the Go tests in test/sdktest. Each input line is a command, and each output line is
// its result. The tests prepend the recipe from docs/reference/clients.md, which builds the client.
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { s3Server } from "./s3-server.js";

// Each SDK has a `write` that puts the name into the path and returns the id in the upstream's response.
const calls = {
  stripe: {
    write: async (c, name) => (await c.paymentIntents.capture(name, { amount_to_capture: 1200 }, { stripeAccount: "acct_1" })).id,
    large: (c, name) => c.paymentIntents.capture(name, { metadata: { text: "x".repeat(5 << 20) } }),
  },
  github: {
    write: async (c, name) => (await c.git.updateRef({ owner: "acme", repo: "shop", ref: `heads/${name}`, sha: "abc" })).data.id,
    pages: async (c, name) => (await c.paginate(c.issues.listForRepo, { owner: "acme", repo: name })).map((item) => item.id).join(),
  },
  gitlab: {
    write: async (c, name) => (await c.Projects.archive(`acme/${name}`)).id,
    pages: async (c, name) => (await c.Tags.all(`acme/${name}`)).map((item) => item.id).join(),
  },
  openai: {
    write: async (c, name) => (await c.fineTuning.jobs.cancel(name)).id,
  },
  anthropic: {
    write: async (c, name) => (await c.messages.batches.cancel(name)).id,
  },
  aws: {
    ...s3Server,
    write: async (c, name) => (await c.putObject({ Bucket: "docs", Key: `a//${name};b|c`, Body: "text", Metadata: { case: "991" } })).VersionId,
    stream: async (c, name) => {
      const parts = [Buffer.alloc(1 << 20, "a"), Buffer.alloc(1 << 20, "b"), Buffer.alloc(8192, "c")];
      const ContentLength = parts.reduce((sum, part) => sum + part.length, 0); // from 2 MiB on, the SDK expects 100 Continue
      return (await c.putObject({ Bucket: "docs", Key: name, Body: Readable.from(parts), ContentLength })).VersionId;
    },
    head: async (c, name) => String((await c.headObject({ Bucket: "docs", Key: name })).ContentLength),
    read: async (c, name) => (await c.getObject({ Bucket: "docs", Key: name })).Body.transformToString(),
  },
  generic: {
    write: async (c, name) => {
      const response = await c(`/users/auth0|${name}`, { method: "DELETE" });
      const body = await response.json();
      if (!response.ok) throw Object.assign(new Error(`${body.detail} (${body.instance})`), { status: response.status });
      return body.id;
    },
  },
};

const statusOf = (e) => e.statusCode ?? e.status ?? e.$metadata?.httpStatusCode ?? e.cause?.response?.status ?? 0;

export async function serve(preset, client) {
  for await (const line of createInterface({ input: process.stdin })) {
    const { call, name } = JSON.parse(line);
    const result = await calls[preset][call](client, name).then(
      (value) => ({ value }),
      (e) => ({ error: e.message, status: statusOf(e) }),
    );
    process.stdout.write(JSON.stringify(result) + "\n");
  }
}
