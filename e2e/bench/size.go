package main

import (
	"debug/elf"
	"debug/gosym"
	"errors"
	"fmt"
	"os"
	"strings"
)

// measureBinarySize estimates how much of the binary belongs to the network packages and their DNS library. A release
// has no symbol table, so it sums the sizes of functions and assumes the same proportion for everything else.
func (n *networkBench) measureBinarySize() error {
	part := n.newTarget("binary", "MB", atMost, 2)
	file, err := os.Stat(n.drover)
	if err != nil {
		return err
	}
	program, err := elf.Open(n.drover)
	if err != nil {
		return err
	}
	defer func() { _ = program.Close() }() // opened read-only
	text := program.Section(".text")
	lines := program.Section(".gopclntab")
	if text == nil || lines == nil {
		return errors.New("the binary has no function table")
	}
	data, err := lines.Data()
	if err != nil {
		return err
	}
	table, err := gosym.NewTable(nil, gosym.NewLineTable(data, text.Addr))
	if err != nil {
		return fmt.Errorf("read the functions of %s: %w", n.drover, err)
	}
	var all, own uint64
	for _, f := range table.Funcs {
		all += f.End - f.Entry
		if strings.HasPrefix(f.Name, "github.com/drover-io/drover/network") ||
			strings.HasPrefix(f.Name, "github.com/miekg/dns") {
			own += f.End - f.Entry
		}
	}
	part.add(float64(file.Size()) / 1e6 * float64(own) / float64(max(1, all)))
	return nil
}
