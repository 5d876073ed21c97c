package manual_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	repository = os.DirFS("../..")

	fencedBlock  = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	heading      = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInAnchor  = regexp.MustCompile(`[^\w -]`)
	markdownLink = regexp.MustCompile(`\]\(([^):\s]+)\)`)
	namedPage    = regexp.MustCompile(`(?:docs/[a-z/-]+|docs/README|UPGRADING|CONTRIBUTING|SECURITY)\.md(?:#[\w-]+)?`)
	codePath     = regexp.MustCompile("`((?:api|approvals|audit|client|cmd|db|internal|jobs|policy|slack|test)/[\\w./-]+)`")
	lintedPath   = regexp.MustCompile(`(?m)(?:\$\{config-path\}|[ \[^]countersign)/([\w./]+)`)
)

func TestLinksBetweenPagesLeadSomewhere(t *testing.T) {
	t.Parallel()
	links := 0
	for name, text := range readFiles(t, ".md") {
		for _, link := range markdownLink.FindAllStringSubmatch(fencedBlock.ReplaceAllString(text, ""), -1) {
			links++
			target := path.Join(path.Dir(name), link[1])
			if strings.HasPrefix(link[1], "#") {
				target = name + link[1]
			}
			if !exists(target) {
				t.Errorf("%s links to %s, which does not exist", name, link[1])
			}
		}
	}
	require.Greater(t, links, 200)
}

// Messages, alerts, the chart, the API's contract and comments name pages by their path in the repository.
func TestPagesThatTheCodeNamesExist(t *testing.T) {
	t.Parallel()
	links := 0
	for name, text := range readFiles(t, ".go", ".yaml", ".json", ".tpl", ".tmpl", ".html", ".service", "postinst") {
		if !strings.Contains(text, ".md") { // much faster than the pattern
			continue
		}
		for _, target := range namedPage.FindAllString(text, -1) {
			links++
			if !exists(target) {
				t.Errorf("%s names %s, which does not exist", name, target)
			}
		}
	}
	require.Greater(t, links, 30)
}

// A move must not leave the map of the code pointing to the old place.
func TestPathsInTheContributorsPagesExist(t *testing.T) {
	t.Parallel()
	paths := 0
	for name, text := range readFiles(t, ".md") {
		if name != "CONTRIBUTING.md" && !strings.HasPrefix(name, "docs/contributing/") {
			continue
		}
		for _, found := range codePath.FindAllStringSubmatch(text, -1) {
			paths++
			if _, err := fs.Stat(repository, found[1]); err != nil {
				t.Errorf("%s names %s, which does not exist", name, found[1])
			}
		}
	}
	require.Greater(t, paths, 80)
}

// A linter's rule whose path matches no file reports nothing, and so fails silently.
func TestPathsInTheLintersRulesExist(t *testing.T) {
	t.Parallel()
	rules, err := fs.ReadFile(repository, ".golangci.yaml")
	require.NoError(t, err)
	all := lintedPath.FindAllStringSubmatch(string(rules), -1)
	require.Greater(t, len(all), 80)
	for _, found := range all {
		if _, err := fs.Stat(repository, strings.TrimSuffix(found[1], "/")); err != nil {
			t.Errorf(".golangci.yaml names %s, which does not exist", found[1])
		}
	}
}

func TestGuideStaysShort(t *testing.T) {
	t.Parallel()
	guide, all := 0, 0
	for name, text := range readFiles(t, ".md") {
		words := len(strings.Fields(text))
		if path.Dir(name) == "docs" {
			guide += words
		}
		if strings.HasPrefix(name, "docs/") {
			all += words
		}
	}
	require.Less(t, len(strings.Fields(readFiles(t, ".md")["README.md"])), 1_100, "link to the guide instead")
	require.Less(t, guide, 14_500, "move details to docs/reference, or leave them out")
	require.Less(t, all, 58_000, "leave details out")
}

// exists reports whether a file is in the repository, and has the heading that follows # in target.
func exists(target string) bool {
	name, anchor, hasAnchor := strings.Cut(target, "#")
	if !hasAnchor {
		_, err := fs.Stat(repository, name)
		return err == nil
	}
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		return false
	}
	headings := heading.FindAllStringSubmatch(fencedBlock.ReplaceAllString(string(text), ""), -1)
	return slices.ContainsFunc(headings, func(match []string) bool {
		return anchor == strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
	})
}

// readFiles returns the text of the files with the given endings, by path. It skips tests and what tools have installed.
func readFiles(t *testing.T, endings ...string) map[string]string {
	t.Helper()
	skipped := []string{"bin", "out", "dist", "node_modules", "testdata"}
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if entry.IsDir() && (slices.Contains(skipped, entry.Name()) || strings.HasPrefix(entry.Name(), ".")) {
			return fs.SkipDir
		}
		wanted := slices.ContainsFunc(endings, func(ending string) bool { return strings.HasSuffix(name, ending) })
		if !wanted || entry.IsDir() || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := fs.ReadFile(repository, name)
		files[name] = string(text)
		return err
	}))
	return files
}
