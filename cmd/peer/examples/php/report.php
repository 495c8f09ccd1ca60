<?php
// Returns the response's status and body. The status is 0 if the agent is unreachable.
function peer(string $path, ?array $post = null): array {
    $curl = curl_init("http://127.0.0.1:7980/v1/$path");
    curl_setopt_array($curl, [CURLOPT_RETURNTRANSFER => true, CURLOPT_TIMEOUT => 5,
        CURLOPT_PROXY => '', CURLOPT_HTTPHEADER => ['Content-Type: application/json']]);
    if ($post) curl_setopt($curl, CURLOPT_POSTFIELDS, json_encode($post));
    $body = curl_exec($curl);
    if ($body === false) return [0, curl_error($curl)];
    return [curl_getinfo($curl, CURLINFO_RESPONSE_CODE), trim($body)];
}

function stop(int $exitStatus, string $reason): never {
    error_log($reason);
    exit($exitStatus);
}

[$status, $body] = peer('locks/report', ['ttl_ms' => 60000]);
if ($status === 409) stop(75, "the lock is busy: $body");
if ($status !== 200) stop(69, "cannot take the lock: $body");
$lock = json_decode($body);
register_shutdown_function('peer', 'locks/report/release', ['lease' => $lock->lease]);

foreach ([1, 2, 3] as $page) {
    [$status, $body] = peer('next?service=web&format=text');
    if ($status !== 200) stop(69, "cannot select an instance: $body");
    echo "sending page $page to $body with fence $lock->fence\n";
    sleep(1); // your code, with timeouts that keep it below half of ttl_ms

    [$status, $body] = peer('locks/report/renew', ['lease' => $lock->lease]);
    if ($status !== 200) stop(76, "the lock may be lost: $body");
}
