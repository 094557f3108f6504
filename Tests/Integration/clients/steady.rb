# frozen_string_literal: true

# steady.py for Dalli and Rails.
require 'logger'
require 'dalli'
name, *addresses = ARGV
login = ENV['MEMCACHE_USERNAME'] ? { username: ENV['MEMCACHE_USERNAME'], password: ENV['MEMCACHE_PASSWORD'] } : {}
if name == 'rails'
  require 'active_support'
  require 'active_support/cache'
  cache = ActiveSupport::Cache.lookup_store(:mem_cache_store, *addresses, login)
  get = cache.method(:read)
  set = cache.method(:write)
else
  cache = Dalli::Client.new(addresses, login)
  get = cache.method(:get)
  set = cache.method(:set)
end
# Dalli reconnects and repeats a call by itself, and only logs that.
timeout = Dalli::Protocol::Binary::DEFAULTS.fetch(:socket_timeout)
formatter = lambda do |_, time, _, text|
  is_timeout = text.include?('failed (count: 0) Timeout::Error')
  "#{is_timeout ? "TIMEOUT #{time.to_f - timeout} #{time.to_f} repeated:" : 'FAILED'} #{text}\n"
end
Dalli.logger = Logger.new($stdout, level: Logger::WARN, formatter: formatter)
$stdout.sync = true

prefix = "steady:#{Process.pid}:"
cycle = 0
set.call("#{prefix}0", 'value')
until IO.select([$stdin], nil, nil, 0.05)
  old = "#{prefix}#{cycle}"
  cycle += 1
  begin
    puts 'FAILED miss' unless get.call(old) == 'value'
    puts 'FAILED set' unless set.call("#{prefix}#{cycle}", 'value')
    cache.delete(old)
    puts 'FAILED readable after its delete' if get.call(old)
  rescue StandardError => e
    puts "FAILED #{e.inspect}"
  end
  puts 'ready'
end
puts "cycles #{cycle}"
