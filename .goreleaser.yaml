# Builds, archives, Debian packages, checksums and SBOMs. make release writes them to out/release; goreleaser release
# publishes them for a tag. The same commit and the same Go give the same archives, byte for byte.
version: 2
project_name: countersign
dist: out/release
before:
  hooks: [make bin/cyclonedx-gomod]
builds:
  - main: ./cmd/countersign
    binary: countersign
    env: [CGO_ENABLED=0]
    flags: [-trimpath]
    ldflags: ["-s -w -X main.version={{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"
    goos: [linux, darwin, windows]
    goarch: [amd64, arm64]
    ignore: [{goos: windows, goarch: arm64}]
archives:
  - formats: [tar.gz]
    format_overrides: [{goos: windows, formats: [zip]}]
    builds_info: {owner: root, group: root, mode: 0755, mtime: "{{ .CommitDate }}"}
    files:
      - {src: LICENSE, info: &plain {owner: root, group: root, mode: 0644, mtime: "{{ .CommitDate }}"}}
      - {src: README.md, info: *plain}
      - {src: CHANGELOG.md, info: *plain}
      - {src: UPGRADING.md, info: *plain}
      - {src: openapi.yaml, info: *plain}
      - {src: docs/*, info: *plain}
      - {src: deploy/grafana/countersign.json, info: *plain}
      - {src: deploy/helm/countersign/*.yaml, info: *plain}
      - {src: deploy/helm/countersign/values.schema.json, info: *plain}
      - {src: deploy/helm/countersign/templates/*, info: *plain}
      - {src: deploy/prometheus/alerts.yaml, info: *plain}
nfpms:
  - formats: [deb]
    file_name_template: "{{ .ConventionalFileName }}"
    maintainer: The Countersign authors
    description: Approval gate for privileged APIs
    section: net
    dependencies: [ca-certificates, passwd]
    suggests: [postgresql]
    mtime: "{{ .CommitDate }}"
    contents:
      - {src: deploy/debian/countersign.service, dst: /lib/systemd/system/countersign.service, file_info: {mode: 0644}}
      - {src: deploy/debian/needrestart.conf, dst: /etc/needrestart/conf.d/countersign.conf, type: config|noreplace, file_info: {mode: 0644}}
      - {src: LICENSE, dst: /usr/share/doc/countersign/copyright, file_info: {mode: 0644}}
      - {src: "*.md", dst: /usr/share/doc/countersign/, file_info: {mode: 0644}}
      - {src: docs/*.*, dst: /usr/share/doc/countersign/docs/, file_info: {mode: 0644}}
      - {src: docs/reference/*, dst: /usr/share/doc/countersign/docs/reference/, file_info: {mode: 0644}}
      - {src: docs/contributing/*, dst: /usr/share/doc/countersign/docs/contributing/, file_info: {mode: 0644}}
    scripts: {postinstall: deploy/debian/postinst, preremove: deploy/debian/prerm}
checksum: {name_template: SHA256SUMS}
sboms: # of each binary: systems differ in what they link
  - artifacts: binary
    documents: ["{{ .ProjectName }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}.sbom.json"]
    cmd: ../../bin/cyclonedx-gomod # from dist
    args: [bin, -json, -std, -version, "v{{ .Version }}", -output, "$document", "$artifact"]
snapshot: {version_template: "0.0.0-{{ .Env.VERSION }}"} # without a remote GoReleaser knows no commit
changelog: {disable: true}
