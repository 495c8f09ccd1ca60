//go:build linux

package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
)

// applicationArg, as the first argument, makes this program act as the application.
const applicationArg = "application"

// runApplication sends the registration request, and then serves health checks until it is
// killed. It leaves the response open, which is all that a held instance needs.
func runApplication(service, method, url, body string) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	port := strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	expand := strings.NewReplacer("$service", service, "$port", port).Replace
	req, err := http.NewRequest(method, expand(url), strings.NewReader(expand(body)))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		detail, _ := io.ReadAll(resp.Body)
		return fmt.Errorf("register %s: %s: %s", service, resp.Status, detail)
	}
	return http.Serve(listener, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
}
