// Package cpulist parses and formats sets of CPU cores in the Linux kernel's list format.
package cpulist
