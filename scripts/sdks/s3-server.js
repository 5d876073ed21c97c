// Calls for the tests against a real S3 server (make test-servers).
import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { gzipSync } from "node:zlib";

const Bucket = "docs";

// compare reads an object back, and returns "same" or what differs. The SDK verifies the checksum.
async function compare(c, Key, want, ContentEncoding) {
  const object = await c.getObject({ Bucket, Key });
  if (!want.equals(await object.Body.transformToByteArray())) return "other bytes";
  if (object.ContentLength !== want.length) return `length ${object.ContentLength}`;
  return object.ContentEncoding === ContentEncoding ? "same" : `encoding ${object.ContentEncoding}`;
}

export const s3Server = {
  createBucket: async (c, name) => (await c.createBucket({ Bucket: name })).Location,
  put: async (c, Key) => (await c.putObject({ Bucket, Key, Body: Key, Metadata: { note: "two  spaces" } })).ETag,
  remove: async (c, Key) => (await c.deleteObject({ Bucket, Key })).VersionId,
  list: async (c, Key) => {
    await c.putObject({ Bucket, Key, Body: "text" });
    const keys = (await c.listObjectsV2({ Bucket, Prefix: Key, Delimiter: "/" })).Contents.map((object) => object.Key);
    return keys.join() === Key ? "same" : keys.join();
  },
  copy: async (c, Key) => {
    await c.putObject({ Bucket, Key, Body: "text" });
    await c.copyObject({ Bucket, Key: `${Key}2`, CopySource: `${Bucket}/${encodeURIComponent(Key)}` });
    return compare(c, `${Key}2`, Buffer.from("text"));
  },
  compressed: async (c, Key) => {
    const Body = gzipSync("text");
    await c.putObject({ Bucket, Key, Body, ContentEncoding: "gzip" });
    return compare(c, Key, Body, "gzip");
  },
  multipart: async (c, Key) => {
    const Body = randomBytes(1 << 16);
    const { UploadId } = await c.createMultipartUpload({ Bucket, Key });
    const { ETag } = await c.uploadPart({ Bucket, Key, UploadId, PartNumber: 1, Body });
    await c.completeMultipartUpload({ Bucket, Key, UploadId, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } });
    return compare(c, Key, Body);
  },
  streamAndRead: async (c, Key) => {
    const parts = [randomBytes(1 << 20), randomBytes(1 << 20), randomBytes(8192)];
    const whole = Buffer.concat(parts);
    await c.putObject({ Bucket, Key, Body: Readable.from(parts), ContentLength: whole.length });
    return compare(c, Key, whole);
  },
};
