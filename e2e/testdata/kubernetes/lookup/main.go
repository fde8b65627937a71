// Command lookup prints the addresses of a name, using Go's own resolver.
package main

import (
	"fmt"
	"net"
	"os"
)

func main() { fmt.Println(net.LookupHost(os.Args[1])) }
