package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"html/template"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"sync"

	"countersign/approvals"
	"countersign/approvals/extid"
	"countersign/approvals/story"
	"countersign/policy"
)

//go:embed templates static
var files embed.FS

// pages maps a name to its template, which includes the layout.
var pages = lazyPages()

// lazyPages parses a page when it is first shown. All of them would be a third of the objects that the garbage collector
// scans, also in a process that serves no page.
func lazyPages() map[string]func() *template.Template {
	names, _ := fs.Glob(files, "templates/*.html") // the pattern is valid
	out := make(map[string]func() *template.Template)
	for _, file := range names {
		out[strings.TrimSuffix(path.Base(file), ".html")] = sync.OnceValue(func() *template.Template {
			return template.Must(template.New("layout.html").Funcs(funcs).ParseFS(files, "templates/layout.html", "templates/parts.html", "templates/run.html", file))
		})
	}
	return out
}

// frame is the layout's view model.
type frame struct {
	// Name is the logged-in person, or "".
	Name string
	// Menu has the tabs, and Views the views of the current one. HasForms is true if the visitor can make a request.
	Menu, Views []menuItem
	HasForms    bool
	// Path is the page's own path. Demo is true if a visitor can log in as any person.
	Path string
	Demo bool
	CSRF string
	// FromSlack is set if the visitor logged in with a link from Slack.
	FromSlack bool
	// Auditor is set if the visitor may read the policy.
	Auditor bool
	// Incidents is the number of open incidents, if the visitor is an operator.
	Incidents int
	// Page is the view model of the page.
	Page any

	config *policy.Config
	// ticket is set on the page of a ticket.
	ticket *approvals.Ticket
}

// Who replaces the ids of enrolled people in a name or a sentence with their names in Slack. On a ticket's page, it marks
// a name that has changed hands since.
func (f frame) Who(text string) string {
	if _, enrolled := extid.Account(text); f.ticket != nil && !enrolled {
		text = story.NameOn(*f.ticket, f.config.Directory(), text)
	}
	text = strings.ReplaceAll(text, approvals.RequestersManager, "the requester's manager")
	return extid.ReplacePeople(text, func(name string) string { return short(60, f.config.DisplayName(name)) })
}

// render responds with a page. It renders into a buffer first, so nothing is written if it returns an error.
func (v *visit) render(status int, name string, model any) error {
	var b bytes.Buffer
	f := frame{config: v.config, Name: v.name, Path: v.r.URL.Path, Demo: v.c.Choice, CSRF: v.csrf(), FromSlack: v.session.FromSlack(), Page: model}
	if v.name != "" {
		f.Name, f.Auditor, f.HasForms = f.Who(v.name), v.may(auditor), len(v.config.FormsFor(v.name)) > 0
		f.Menu, f.Views = v.menu()
		f.Incidents = v.openIncidents()
	}
	f.ticket = v.shown
	if err := pages[name]().Execute(&b, f); err != nil {
		return fmt.Errorf("render page %s: %w", name, err)
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(status)
	_, _ = v.w.Write(b.Bytes()) // fails only if the client has disconnected
	return nil
}

// asset is a static file. Its URL includes the hash of its content, so browsers can cache it for ever.
type asset struct {
	hash string
	body []byte
}

var assets = loadAssets()

func loadAssets() map[string]asset {
	out := make(map[string]asset)
	entries, err := files.ReadDir("static")
	if err != nil {
		panic(err) // the files are embedded
	}
	for _, e := range entries {
		body, err := files.ReadFile("static/" + e.Name())
		if err != nil {
			panic(err)
		}
		sum := sha256.Sum256(body)
		out[e.Name()] = asset{hex.EncodeToString(sum[:6]), body}
	}
	return out
}

// assetURL returns the URL of a static file.
func assetURL(name string) string { return "/console/static/" + name + "?" + assets[name].hash }

func serveStatic(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("file")
	a, known := assets[name]
	setSecurityHeaders(w.Header())
	if !known {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", mime.TypeByExtension(path.Ext(name)))
	if r.URL.RawQuery == a.hash {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	_, _ = w.Write(a.body)
}
