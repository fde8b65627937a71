package main

import (
	"debug/elf"
	"debug/gosym"
	"errors"
	"fmt"
	"os"
	"strings"
)

// binary measures which part of the binary the network is, with the one library that it brought along. The release has
// no symbols, so functions count, and all else in the same proportion.
func (n *network) binary() error {
	part := n.bound("binary", "MB", atMost, 2)
	file, err := os.Stat(n.drover)
	if err != nil {
		return err
	}
	program, err := elf.Open(n.drover)
	if err != nil {
		return err
	}
	defer func() { _ = program.Close() }() // only read
	text := program.Section(".text")
	lines := program.Section(".gopclntab")
	if text == nil || lines == nil {
		return errors.New("the binary does not say where its functions are")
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
