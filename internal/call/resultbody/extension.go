package resultbody

import (
	"encoding/json"

	"countersign/approvals"
)

const office = "application/vnd.openxmlformats-officedocument."

// extensions has the media types whose files keep their usual extension. It lacks those that can hold a script or a macro:
// HTML, SVG, XML, OpenDocument and the older formats of Office.
var extensions = map[string]string{
	"application/json": ".json", "application/x-ndjson": ".jsonl", "application/jsonl": ".jsonl", "application/yaml": ".yaml",
	"text/csv": ".csv", "application/csv": ".csv", "text/tab-separated-values": ".tsv", "application/vnd.apache.parquet": ".parquet",
	"text/calendar": ".ics", "text/vcard": ".vcf", "text/markdown": ".md", "application/pdf": ".pdf",
	"application/zip": ".zip", "application/x-zip-compressed": ".zip", "application/x-tar": ".tar", "application/x-7z-compressed": ".7z",
	"application/gzip": ".gz", "application/x-gzip": ".gz", "application/zstd": ".zst",
	"image/png": ".png", "image/jpeg": ".jpg", "image/gif": ".gif", "image/webp": ".webp", "image/tiff": ".tiff",
	"audio/mpeg": ".mp3", "audio/wav": ".wav", "video/mp4": ".mp4",
	office + "spreadsheetml.sheet": ".xlsx", office + "wordprocessingml.document": ".docx", office + "presentationml.presentation": ".pptx",
}

// Extension returns the end of the name of a body's file, such as ".csv.gz". It is never one that the upstream has named.
func Extension(r approvals.Result) string {
	media, _ := contentType(r)
	if known := extensions[media] + packing(r); known != "" {
		return known
	}
	switch text, isText := Text(r); {
	case json.Valid(text):
		return ".json"
	case isText:
		return ".txt"
	}
	return ".bin"
}
