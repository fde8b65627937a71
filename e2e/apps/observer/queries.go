package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// requests is enough to reach each of a few backends that are chosen at random.
const requests = 16

var errNoRoute = errors.New("status 404")

func answer(query string) (string, error) {
	verb, rest, _ := strings.Cut(query, " ")
	first, second, _ := strings.Cut(rest, " ")
	switch verb {
	case "env":
		return environment(), nil
	case "files":
		return distinct(files(rest))
	case "dns":
		return distinct(lookUp(first, second))
	case "get":
		return distinct(responses(first, second, requests))
	case "reach":
		return reach(first, strings.Fields(second))
	case "addresses":
		return addresses()
	case "connect":
		return connect(strings.Fields(rest)), nil
	case "absent":
		return absence(rest)
	case "sh":
		out, err := exec.Command("/bin/sh", "-eo", "pipefail", "-c", rest).CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("%w: %s", err, out)
		}
		return strings.TrimSpace(string(out)), nil
	}
	return "", fmt.Errorf("unknown query %q", query)
}

func distinct(values []string, err error) (string, error) {
	slices.Sort(values)
	return strings.Join(slices.Compact(values), ", "), err
}

func absence(query string) (string, error) {
	text, err := answer(query)
	var lookup *net.DNSError
	switch {
	case err == nil:
		return "", fmt.Errorf("present: %s", text)
	case errors.As(err, &lookup) && lookup.IsNotFound:
		return "no such name", nil
	case errors.Is(err, syscall.ECONNREFUSED):
		return "refused", nil
	case errors.Is(err, errNoRoute):
		return "no route", nil
	}
	return "", err
}

func environment() string {
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return !strings.HasPrefix(v, "APP_") })
	slices.Sort(env)
	return strings.Join(env, " ")
}

// files follows links, and omits the directories through which the kubelet swaps a volume's files.
func files(path string) (found []string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if owner, ok := info.Sys().(*syscall.Stat_t); ok && !info.IsDir() {
		data, err := os.ReadFile(path)
		return []string{fmt.Sprintf("%s %d:%d %o %q", path, owner.Uid, owner.Gid, info.Mode().Perm(), data)}, err
	}

	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "..") && e.Name() != "lost+found" {
			more, moreErr := files(filepath.Join(path, e.Name()))
			found, err = append(found, more...), errors.Join(err, moreErr)
		}
	}
	return found, err
}

func lookUp(kind, name string) (found []string, err error) {
	switch kind {
	case "A":
		return net.LookupHost(name)
	case "PTR":
		return net.LookupAddr(name)
	case "CNAME":
		target, err := net.LookupCNAME(name)
		return []string{target}, err
	case "SRV":
		_, records, err := net.LookupSRV("", "", name)
		for _, r := range records {
			found = append(found, fmt.Sprintf("%s:%d", r.Target, r.Port))
		}
		return found, err
	}
	return nil, fmt.Errorf("unknown record type %q", kind)
}

func reach(port string, names []string) (string, error) {
	var lines []string
	for _, name := range names {
		text, err := distinct(responses(name+":"+port, "", requests/4))
		var lookup *net.DNSError
		if (errors.As(err, &lookup) && lookup.IsNotFound) || errors.Is(err, syscall.ECONNREFUSED) {
			continue
		}
		if err != nil {
			return "", fmt.Errorf("reach %s: %w", name, err)
		}
		lines = append(lines, name+" "+text)
	}
	return strings.Join(lines, "\n"), nil
}

func addresses() (string, error) {
	all, err := net.InterfaceAddrs()
	var found []string
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && !n.IP.IsLoopback() {
			found = append(found, n.IP.String())
		}
	}
	return strings.Join(found, " "), err
}

// connect tries all addresses at once, because Docker drops the connections that it blocks.
func connect(addrs []string) string {
	open := make([]string, len(addrs))
	var all sync.WaitGroup
	for i, addr := range addrs {
		all.Go(func() {
			if c, err := net.DialTimeout("tcp", addr, 3*time.Second); err == nil {
				open[i], _ = addr, c.Close()
			}
		})
	}

	all.Wait()
	return strings.Join(open, " ")
}

func responses(url, host string, count int) (found []string, err error) {
	req, err := http.NewRequest(http.MethodGet, "http://"+url, nil)
	if err != nil {
		return nil, err
	}
	req.Host, req.Close = host, true

	// One lookup serves all requests.
	addresses, err := net.LookupHost(req.URL.Hostname())
	if err != nil {
		return nil, err
	}
	for i := range count {
		req.URL.Host = net.JoinHostPort(addresses[i%len(addresses)], req.URL.Port())
		body, err := send(req)
		if err != nil && i > 0 {
			return nil, fmt.Errorf("only %d requests succeeded: %s", i, err.Error()) // which is no absence
		}
		if err != nil {
			return nil, err
		}
		found = append(found, body)
	}
	return found, nil
}

func send(req *http.Request) (string, error) {
	resp, err := (&http.Client{Timeout: 5 * time.Second}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	if resp.StatusCode == http.StatusNotFound {
		return "", errNoRoute
	}
	if resp.StatusCode != http.StatusOK {
		return "", errors.New(resp.Status)
	}
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}
