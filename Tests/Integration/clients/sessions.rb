# sessions.rb rails|rack ADDRESS [ID...]: without ids, logs ten users in. Prints the ids of those who are.
require "logger"
require "active_support/all"
require "action_dispatch"
require "dalli"
require "rack/mock"
require "rack/session/dalli"

kind, address, *ids = ARGV
shop = lambda do |env|
  env["rack.session"]["user"] = "ada" if env["PATH_INFO"] == "/login"
  [200, {}, [env["rack.session"]["user"].to_s]]
end
if kind == "rails"
  cache = ActiveSupport::Cache.lookup_store(:mem_cache_store, address, namespace: "shop", socket_timeout: 20)
  app = ActionDispatch::Cookies.new(ActionDispatch::Session::CacheStore.new(shop, cache: cache, key: "id"))
else
  app = Rack::Session::Dalli.new(shop, memcache_server: address, key: "id", socket_timeout: 20)
end
browser = Rack::MockRequest.new(app)

ids = Array.new(10) { browser.get("/login")["Set-Cookie"][/id=(\w+)/, 1] } if ids.empty?
puts ids.select { |id| browser.get("/", "HTTP_COOKIE" => "id=#{id}").body == "ada" }.join(" ")
