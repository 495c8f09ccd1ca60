package httpserver

import "net/http"

// statusClientClosed is what nginx logs for a request that its client has abandoned. It is recorded in
// place of a server error, and never sent.
const statusClientClosed = 499

// A statusRecorder is a ResponseWriter that records the status code of the response.
type statusRecorder struct {
	http.ResponseWriter
	request *http.Request
	status  int // 0 until the header is written
}

func (w *statusRecorder) WriteHeader(status int) {
	if w.status == 0 && status >= 200 {
		w.status = status
		if status >= 500 && w.request.Context().Err() != nil {
			w.status = statusClientClosed
		}
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusRecorder) Write(b []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController set deadlines and flush.
func (w *statusRecorder) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// code returns the recorded status, or net/http's default of 200 if the handler wrote nothing.
func (w *statusRecorder) code() int {
	if w.status == 0 {
		return http.StatusOK
	}
	return w.status
}
