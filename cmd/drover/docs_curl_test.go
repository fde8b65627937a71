package main

import (
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// TestDocsCurl sends what the curl lines of the pages would send, to a secure cluster. Each succeeds, or answers the
// status that stands behind it as a comment.
func TestDocsCurl(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	sent := 0
	for _, page := range docPages(t) {
		for _, line := range shellLines(page.text) {
			if !strings.HasPrefix(line, "curl ") {
				continue
			}
			sent++
			req, want := curl(t, strings.ReplaceAll(line, "$DROVER_TOKEN", h.token), h.addr)
			res, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			_ = res.Body.Close() // only whether it works is asked
			if res.StatusCode != want {
				t.Errorf("%s: %s, want %d", line, res.Status, want)
			}
		}
	}
	if sent < 10 {
		t.Errorf("found %d curl lines only", sent)
	}
}

// curl reads a command line as far as the page uses it.
func curl(t *testing.T, line, addr string) (req *http.Request, status int) {
	t.Helper()
	line, comment, _ := strings.Cut(line, " # ")
	status, err := strconv.Atoi(comment)
	if err != nil {
		status = http.StatusOK
	}
	method := ""
	body := ""
	target := ""
	query := url.Values{}
	header := http.Header{}
	words := regexp.MustCompile(`'([^']*)'|"([^"]*)"|(\S+)`).FindAllStringSubmatch(line, -1)
	for i := 1; i < len(words); i++ {
		next := func() string {
			i++
			return strings.Join(words[i][1:], "")
		}
		switch word := strings.Join(words[i][1:], ""); word {
		case "-X":
			method = next()
		case "-d":
			body = next()
		case "-H":
			name, value, _ := strings.Cut(next(), ": ")
			header.Set(name, value)
		case "-G":
		case "--data-urlencode":
			name, value, _ := strings.Cut(next(), "=")
			query.Set(name, value)
		default:
			target = word
		}
	}
	target = strings.Replace(target, "127.0.0.1:4646", addr, 1)
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	req, err = http.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body))
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	req.Header = header
	return req, status
}
