package uiproxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/state"
)

// Limits for each region's part of a combined list.
const (
	partTimeout  = 3 * time.Second
	maxPartBytes = 2 << 20
	maxPartItems = 1000
)

// part is one region's response to a request for all regions. It has either Data or Error.
type part struct {
	Region   string
	Data     any        `json:",omitempty"`
	Total    int        `json:",omitempty"` // the length of the whole list
	NoLeader bool       `json:",omitempty"` // Data may be out of date
	Error    *api.Error `json:",omitempty"`
}

// A decoder checks the types and the size of a response, so that one region cannot break the page that shows all.
type decoder func(body []byte) (data any, items int, err error)

func decodeOverview(body []byte) (any, int, error) {
	var o state.Overview
	err := json.Unmarshal(body, &o)
	return o, len(o.Problems) + len(o.Warnings), err
}

func decodeJobs(body []byte) (any, int, error) {
	var jobs []api.JobListItem
	err := json.Unmarshal(body, &jobs)
	return append([]api.JobListItem{}, jobs...), len(jobs), err
}

// serveCombined reads from all regions at once. The browser needs only one connection, however many of them stall.
func (p *Proxy) serveCombined(w http.ResponseWriter, r *http.Request, query url.Values) *api.Error {
	decode := map[string]decoder{"/v1/overview": decodeOverview, "/v1/jobs": decodeJobs}[r.URL.Path]
	if decode == nil || r.Method != http.MethodGet {
		return api.NewError(api.CodeInvalid, "name one region", "only the overview and the job list combine regions")
	}

	ctx, cancel := context.WithTimeout(r.Context(), partTimeout)
	defer cancel()

	parts := make([]part, len(p.regions))
	var wg sync.WaitGroup
	for i, g := range p.regions {
		wg.Go(func() {
			err := panics.FromContext(ctx).Do(panics.API, func() (err error) {
				parts[i], err = g.read(ctx, r.URL, query, decode)
				return err
			})
			if err != nil && ctx.Err() != nil {
				err = fmt.Errorf("no response within %s", partTimeout)
			}
			if err != nil {
				parts[i] = part{Region: g.Name, Error: g.unavailable(err)}
			}
		})
	}
	wg.Wait()

	writeJSON(w, http.StatusOK, parts)
	return nil
}

func (g *Region) read(ctx context.Context, path *url.URL, query url.Values, decode decoder) (part, error) {
	query = maps.Clone(query)
	query.Set("region", g.Name)
	req := &http.Request{Method: http.MethodGet, URL: path, Header: http.Header{}}
	res, err := g.send(req.WithContext(ctx), query)
	if err != nil {
		return part{}, err
	}
	defer res.Body.Close()

	tooLarge := errors.New("its response is too large")
	body, err := io.ReadAll(io.LimitReader(res.Body, maxPartBytes+1))
	switch {
	case err != nil:
		return part{}, err
	case len(body) > maxPartBytes:
		return part{}, tooLarge
	case res.StatusCode != http.StatusOK:
		if reason := (&api.Error{}); json.Unmarshal(body, reason) == nil && reason.Message != "" {
			return part{}, fmt.Errorf("%.300s", reason.Error())
		}
		return part{}, fmt.Errorf("it responded with status %d", res.StatusCode)
	}

	data, items, err := decode(body)
	if err != nil {
		return part{}, fmt.Errorf("its response is invalid: %w", err)
	}
	if items > maxPartItems {
		return part{}, tooLarge
	}

	total, _ := strconv.Atoi(res.Header.Get(api.HeaderTotal)) // only lists have the header
	noLeader := res.Header.Get(api.HeaderKnownLeader) == "false"
	return part{Region: g.Name, Data: data, Total: total, NoLeader: noLeader}, nil
}
