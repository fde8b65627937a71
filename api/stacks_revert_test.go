package api

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
)

// leaderWithoutSkipJobs records the requests for a revert, and rejects those that have the field.
type leaderWithoutSkipJobs []StackRevertRequest

func (l *leaderWithoutSkipJobs) RoundTrip(r *http.Request) (*http.Response, error) {
	var req StackRevertRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return nil, err
	}
	*l = append(*l, req)

	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	var body any = ApplyResponse{}
	if req.SkipJobs {
		body = NewError(CodeInvalid, "", `the body has an unknown field "SkipJobs"`)
		w.WriteHeader(http.StatusBadRequest)
	}
	err := json.NewEncoder(w).Encode(body)
	return w.Result(), err
}

func TestRevertStackWithAnOlderLeader(t *testing.T) {
	var got leaderWithoutSkipJobs
	c, err := New(Config{HTTPClient: &http.Client{Transport: &got}})
	if err != nil {
		t.Fatal(err)
	}

	_, err = c.RevertStack(t.Context(), "shop", 3, WriteOptions{})
	if err != nil || !slices.Equal(got, leaderWithoutSkipJobs{{Version: 3, SkipJobs: true}, {Version: 3}}) {
		t.Errorf("got %+v, %v", got, err)
	}
}
