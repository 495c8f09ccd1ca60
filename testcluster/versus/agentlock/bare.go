package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
)

// A bareSocket sends a lock's two requests on one connection, without an HTTP client.
type bareSocket struct {
	net.Conn
	responses *bufio.Reader
}

func dialAgent(path string) (*bareSocket, error) {
	conn, err := net.Dial("unix", path)
	if err != nil {
		return nil, err
	}
	return &bareSocket{conn, bufio.NewReader(conn)}, nil
}

func (s *bareSocket) acquireAndRelease() error {
	const path = "/v1/locks/" + lockName
	const options = `{"ttl_ms":%d,"wait_ms":60000,"resumable":true,"pid":%d,"command":"agentlock"}`
	response, err := s.post(path, fmt.Sprintf(options, ttl.Milliseconds(), os.Getpid()))
	if err != nil {
		return err
	}
	var grant struct{ Lease string }
	if err := json.Unmarshal(response, &grant); err != nil {
		return err
	}
	_, err = s.post(path+"/release", fmt.Sprintf(`{"lease":%q}`, grant.Lease))
	return err
}

func (s *bareSocket) post(path, body string) ([]byte, error) {
	const request = "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s"
	if _, err := fmt.Fprintf(s, request, path, len(body), body); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(s.responses, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("POST %s: %s", path, response.Status)
	}
	return io.ReadAll(response.Body)
}
