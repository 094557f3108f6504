<?php
// sessions.php ADDRESS [ID...]: without ids, logs ten users of PHP's session handler in. Prints the ids of those who are.
ini_set("session.save_handler", "memcached");
ini_set("session.save_path", $argv[1]);
ini_set("session.use_cookies", "0");
ini_set("session.cache_limiter", "");

$ids = array_slice($argv, 2);
for ($count = $ids ? 0 : 10; $count > 0; $count--) {
    session_id($ids[] = session_create_id());
    session_start();
    $_SESSION["user"] = "ada";
    session_write_close();
}
echo implode(" ", array_filter($ids, function ($id) {
    session_id($id);
    session_start(["read_and_close" => true]);
    return ($_SESSION["user"] ?? "") == "ada";
})), "\n";
