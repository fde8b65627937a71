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

// helperCommands returns the subcommands that implement the shell functions of a story.
func helperCommands() []string { return []string{"newest", "image", "get", "serve"} }

// runHelper runs one of helperCommands.
func runHelper(name string, args []string) error {
	switch {
	case name == "newest" && len(args) == 1:
		return newest(os.Stdin, args[0])
	case name == "image" && len(args) >= 3 && len(args) <= 4:
		return writeImage(args[0], args[1], args[2], append(args[3:], "1")[0])
	case name == "get" && len(args) == 1:
		return get(args[0])
	case name == "serve" && len(args) == 2:
		srv := &http.Server{Addr: args[0], Handler: http.FileServer(http.Dir(args[1])), ReadHeaderTimeout: time.Minute}
		return srv.ListenAndServe()
	}
	return fmt.Errorf("invalid arguments for %s: %q; see e2e/cli/doc.go", name, args)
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
		return fmt.Errorf("allocation %s not found", name)
	}
	_, err := fmt.Println(best.ID)
	return err
}

// writeImage writes an image of a program in the format of `docker save`. Each version has a different digest.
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
