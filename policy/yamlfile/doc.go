// Package yamlfile reads the YAML of configurations and fixtures strictly. It handles encodings,
// documents, anchors and tags, bounds the work a file can cause, and decodes fields into Go values.
// It reports every problem with its position and an excerpt in which secrets are masked.
//
// Callers describe an object as [Fields] and pass it to [Decoder.Object].
package yamlfile
