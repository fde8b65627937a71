package nomad

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestWideBodiesAreNotTranslated(t *testing.T) {
	wide := `{"a":[` + strings.Repeat("{},", 65_536) + "{}]}"
	for _, path := range []string{"/v1/jobs", "/v1/namespace/a", "/v1/acl/token"} {
		w := httptest.NewRecorder()
		Layer(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodPut, path, strings.NewReader(wide)))
		if got := w.Header().Get(api.HeaderError); got != api.CodeTooLarge {
			t.Errorf("%s: got %q: %.200s", path, got, w.Body)
		}
	}
}
