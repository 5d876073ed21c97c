// Command image packs a static Linux binary of Countersign into a container image. It needs no daemon, registry or base
// image. The archive is an OCI image layout that also has Docker's manifest.json, so every common tool loads it.
//
//	go run ./test/image -binary bin/countersign -version 1.2.3 -out countersign.oci.tar
//
// The same binary gives the same archive, byte for byte.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"debug/elf"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const (
	// user is the ID that distroless images use.
	user      = 65532
	configDir = "/etc/countersign"
	oci       = "application/vnd.oci.image."
)

type object = map[string]any

// entry is a file, or a directory if its name ends in a slash.
type entry struct {
	name    string
	mode    int64
	owner   int
	content []byte
}

func main() {
	binary := flag.String("binary", "", "the program, statically linked for Linux")
	version := flag.String("version", "dev", "the image's tag")
	out := flag.String("out", "countersign.oci.tar", "the archive to write")
	flag.Parse()
	if err := write(*out, *binary, *version); err != nil {
		log.Fatal(err)
	}
}

func write(out, binary, version string) error {
	program, err := os.ReadFile(binary) //nolint:gosec // the developer names it
	if err != nil {
		return err
	}
	arch, err := architecture(program)
	if err != nil {
		return fmt.Errorf("%s: %w", binary, err)
	}
	return os.WriteFile(out, pack(layout(pack(rootFiles(program)), arch, version)), 0o644) //nolint:gosec // a release is public
}

// architecture refuses a program that could not start in the image.
func architecture(program []byte) (string, error) {
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return "", fmt.Errorf("not a Linux program: %w", err)
	}
	if slices.ContainsFunc(file.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return "", errors.New("it needs shared libraries, and the image has none. Build it with CGO_ENABLED=0")
	}
	arch, known := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[file.Machine]
	if !known {
		return "", fmt.Errorf("%s is not supported", file.Machine)
	}
	return arch, nil
}

// rootFiles lists the image's file system. The program has the time zones built in.
func rootFiles(program []byte) []entry {
	var roots []byte // Mozilla's, so that no authority of the build machine gets in
	for root := range bundle.Roots() {
		if root.Constraint == nil { // a PEM file cannot express a constraint
			roots = append(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return []entry{
		{name: "etc/", mode: 0o755},
		{name: "etc/countersign/", mode: 0o755, owner: user},
		{name: "etc/group", mode: 0o644, content: fmt.Appendf(nil, "root:x:0:\ncountersign:x:%d:\n", user)},
		{name: "etc/passwd", mode: 0o644, content: fmt.Appendf(nil, "root:x:0:0::/:\ncountersign:x:%d:%[1]d::/tmp:\n", user)},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, content: roots},
		{name: "tmp/", mode: 0o1777},
		{name: "usr/", mode: 0o755},
		{name: "usr/bin/", mode: 0o755},
		{name: "usr/bin/countersign", mode: 0o755, content: program},
	}
}

var notInTags = regexp.MustCompile(`[^\w.-]`)

// layout returns the files of an image with one layer.
func layout(layer []byte, arch, version string) []entry {
	files := []entry{{name: "blobs/", mode: 0o755}, {name: "blobs/sha256/", mode: 0o755}}
	blob := func(kind string, content []byte) (descriptor object, path string) {
		path = fmt.Sprintf("blobs/sha256/%x", sha256.Sum256(content))
		files = append(files, entry{name: path, mode: 0o644, content: content})
		return object{"mediaType": oci + kind, "digest": digest(content), "size": len(content)}, path
	}
	compressed, layerPath := blob("layer.v1.tar+gzip", compress(layer))
	config, configPath := blob("config.v1+json", encode(object{
		"os": "linux", "architecture": arch, "rootfs": object{"type": "layers", "diff_ids": []string{digest(layer)}},
		"config": object{
			"User": fmt.Sprintf("%d:%[1]d", user), "WorkingDir": configDir, "ExposedPorts": object{"8080/tcp": object{}},
			"Env":        []string{"PATH=/usr/bin", "HOME=/tmp", "COUNTERSIGN_CONFIG=" + configDir},
			"Entrypoint": []string{"/usr/bin/countersign"}, "Cmd": []string{"serve", "--listen", "0.0.0.0:8080"},
			"Labels": object{"org.opencontainers.image.title": "Countersign", "org.opencontainers.image.version": version},
		},
	}))
	manifest, _ := blob("manifest.v1+json", encode(object{
		"schemaVersion": 2, "mediaType": oci + "manifest.v1+json", "config": config, "layers": []object{compressed},
	}))
	tag := notInTags.ReplaceAllString(version, "-")
	manifest["platform"] = object{"os": "linux", "architecture": arch}
	manifest["annotations"] = object{"org.opencontainers.image.ref.name": tag, "io.containerd.image.name": "docker.io/library/countersign:" + tag}
	return append(files,
		entry{name: "index.json", mode: 0o644, content: encode(object{"schemaVersion": 2, "mediaType": oci + "index.v1+json", "manifests": []object{manifest}})},
		entry{name: "manifest.json", mode: 0o644, content: encode([]object{{"Config": configPath, "RepoTags": []string{"countersign:" + tag}, "Layers": []string{layerPath}}})},
		entry{name: "oci-layout", mode: 0o644, content: encode(object{"imageLayoutVersion": "1.0.0"})},
	)
}

func digest(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

func encode(value any) []byte {
	text, err := json.Marshal(value)
	check(err)
	return text
}

func compress(content []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write(content)
	check(errors.Join(err, w.Close()))
	return b.Bytes()
}

func pack(entries []entry) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		header := &tar.Header{Typeflag: tar.TypeReg, Name: e.name, Mode: e.mode, Uid: e.owner, Gid: e.owner, Size: int64(len(e.content))}
		if strings.HasSuffix(e.name, "/") {
			header.Typeflag = tar.TypeDir
		}
		check(w.WriteHeader(header))
		_, err := w.Write(e.content)
		check(err)
	}
	check(w.Close())
	return b.Bytes()
}

// check panics. Encoding into memory fails only after a mistake in this program.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
