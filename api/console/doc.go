// Package console serves the web pages under /console/, where people read tickets in full,
// decide without Slack and search the audit trail. Pages are rendered on the server and work
// without JavaScript.
//
// The console has no rules of its own. Like the API and the Slack handlers, it reads through
// db.Store, changes tickets through package actions, and asks policy.Config who may see what.
//
// # To add a page
//
//  1. Add a row to [routes]: method, pattern, required role and handler. The role is checked
//     before the handler runs, and the matrix test tries every row with every role.
//  2. Write the handler as a method of *visit in its own file. Read the data, build a view model
//     (a plain struct, without HTML), and return v.render(http.StatusOK, "name", model).
//     A returned error becomes an error page; see errors.go.
//  3. Write templates/name.html with {{define "title"}} and {{define "main"}}. Shared fragments
//     are in templates/parts.html, and template functions in template_funcs.go.
//  4. If the page belongs in the menu, add it to [menu].
//
// A form posts to its own route and includes {{template "csrf" .}}. Its handler ends with
// v.redirect. The content security policy forbids inline scripts and styles, so put them in
// static/, and style SVG with attributes.
//
// Pages are tested with HTTP requests against a real store (setup_test.go), and with a browser
// against the whole product (TestE2EBrowserConsole in cmd/countersign/internal/cli). If SCREENSHOTS names a directory,
// that test saves its screenshots there.
package console
