package pagerdutytest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
)

const schemaVariable = "PAGERDUTY_OPENAPI"

// loadSchema loads the two paths in use. The whole file does not load, because another path has an invalid reference.
var loadSchema = sync.OnceValues(func() (*openapi3.T, error) {
	raw, err := os.ReadFile(os.Getenv(schemaVariable))
	if err != nil {
		return nil, err
	}
	var schema openapi3.T
	if err := schema.UnmarshalJSON(raw); err != nil {
		return nil, err
	}
	all := schema.Paths
	schema.Paths = openapi3.NewPaths(openapi3.WithPath("/oncalls", all.Value("/oncalls")), openapi3.WithPath("/users/{id}", all.Value("/users/{id}")))
	return &schema, openapi3.NewLoader().ResolveRefsIn(&schema, nil)
})

// validated fails the test for each request or response that breaks the schema, if one is named.
func validated(tb testing.TB, next http.Handler) http.Handler {
	tb.Helper()
	if os.Getenv(schemaVariable) == "" {
		return next
	}
	schema, err := loadSchema()
	if err != nil {
		tb.Fatalf("load %s: %v", schemaVariable, err)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response := httptest.NewRecorder()
		next.ServeHTTP(response, r)
		if err := validate(schema, r, response); err != nil {
			tb.Errorf("%s %s breaks PagerDuty's schema: %v", r.Method, r.URL, err)
		} else {
			tb.Logf("valid by PagerDuty's schema: %s %s, status %d", r.Method, r.URL, response.Code)
		}
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = w.Write(response.Body.Bytes()) // the client reports a broken response
	})
}

func validate(schema *openapi3.T, r *http.Request, response *httptest.ResponseRecorder) error {
	path, params := r.URL.Path, map[string]string{}
	if id, ok := strings.CutPrefix(path, "/users/"); ok {
		path, params["id"] = "/users/{id}", id
	}
	item := schema.Paths.Value(path)
	if item == nil || item.GetOperation(r.Method) == nil {
		return errors.New("there is no such operation")
	}
	route := &routers.Route{Spec: schema, Path: path, PathItem: item, Method: r.Method, Operation: item.GetOperation(r.Method)}
	for name := range r.URL.Query() {
		if route.Operation.Parameters.GetByInAndName(openapi3.ParameterInQuery, name) == nil {
			return errors.New("there is no parameter " + name)
		}
	}
	options := &openapi3filter.Options{IncludeResponseStatus: true, SkipSettingDefaults: true, AuthenticationFunc: checkKeyFormat}
	request := &openapi3filter.RequestValidationInput{Request: r, PathParams: params, Route: route, Options: options}
	return errors.Join(
		openapi3filter.ValidateRequest(r.Context(), request),
		openapi3filter.ValidateResponse(r.Context(), &openapi3filter.ResponseValidationInput{
			RequestValidationInput: request, Status: response.Code, Header: response.Header(), Options: options,
			Body: io.NopCloser(bytes.NewReader(response.Body.Bytes())),
		}),
	)
}

func checkKeyFormat(_ context.Context, in *openapi3filter.AuthenticationInput) error {
	if !strings.HasPrefix(in.RequestValidationInput.Request.Header.Get(in.SecurityScheme.Name), "Token token=") {
		return errors.New("the API key is not in the format Token token=…")
	}
	return nil
}
