// Package waitfor polls for a condition, such as a running process or an open port, instead of sleeping.
//
// Tests use Until and Eventually, whose limits grow with the load of the host, and which also work in virtual time.
// Poll has a fixed timeout. It is for benchmarks and drills, which measure an idle host.
package waitfor
