package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/image"
)

// asides are subcommands for the shell of a story.
func asides() []string { return []string{"newest", "image", "get", "serve"} }

// aside runs one.
func aside(what string, args []string) error {
	switch {
	case what == "newest" && len(args) == 1:
		return newest(os.Stdin, args[0])
	case what == "image" && len(args) >= 3 && len(args) <= 4:
		return writeImage(args[0], args[1], args[2], append(args[3:], "1")[0])
	case what == "get" && len(args) == 1:
		return get(args[0])
	case what == "serve" && len(args) == 2:
		srv := &http.Server{Addr: args[0], Handler: http.FileServer(http.Dir(args[1])), ReadHeaderTimeout: time.Minute}
		return srv.ListenAndServe()
	}
	return fmt.Errorf("%s %q: see e2e/cli/doc.go", what, args)
}

// newest prints the ID of the newest allocation with a name, from the output of `alloc status -json`.
func newest(in io.Reader, name string) error {
	var allocs []api.AllocListItem
	if err := json.NewDecoder(in).Decode(&allocs); err != nil {
		return err
	}
	var best *api.AllocListItem
	for i := range allocs {
		if allocs[i].Name == name && (best == nil || allocs[i].CreateIndex > best.CreateIndex) {
			best = &allocs[i]
		}
	}
	if best == nil {
		return fmt.Errorf("there is no allocation %s", name)
	}
	_, err := fmt.Println(best.ID)
	return err
}

// writeImage writes an image of a program as docker save does. Versions differ.
func writeImage(program, ref, path, version string) error {
	img, err := image.Build(program, image.Config{Env: []string{"PATH=/bin", "HELLO_VERSION=" + version}})
	if err != nil {
		return err
	}
	return image.WriteTar(img, path, ref)
}

// get prints the response of a web server.
func get(url string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	_, err = io.Copy(os.Stdout, io.LimitReader(resp.Body, 1<<20))
	return errors.Join(err, resp.Body.Close())
}
