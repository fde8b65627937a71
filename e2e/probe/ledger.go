package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"time"
)

// ledger simulates a database with a cache of 48 MiB. It appends consecutive numbers to a file, one per line, and
// prints each once it is synced. It records in path.found how many complete lines the file had at the start.
func ledger(path string) error {
	cache := bytes.Repeat([]byte{1}, 48<<20)
	defer runtime.KeepAlive(cache)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND|os.O_SYNC, 0o644)
	if err != nil {
		return err
	}
	defer f.Close() // every write is synced
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := f.Truncate(int64(bytes.LastIndexByte(data, '\n') + 1)); err != nil {
		return err
	}
	found := bytes.Count(data, []byte("\n"))
	if err := os.WriteFile(path+".found", []byte(strconv.Itoa(found)), 0o644); err != nil {
		return err
	}
	for n := found + 1; ; n++ {
		if _, err := fmt.Fprintln(f, n); err != nil {
			return err
		}
		fmt.Println(n)
		time.Sleep(200 * time.Millisecond)
	}
}

// fill writes and syncs a file of the given number of MiB.
func fill(path, size string) error {
	n, err := strconv.Atoi(size)
	if err != nil {
		return err
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	chunk := bytes.Repeat([]byte{1}, 1<<20)
	for ; n > 0 && err == nil; n-- {
		_, err = f.Write(chunk)
	}
	return errors.Join(err, f.Sync(), f.Close())
}
