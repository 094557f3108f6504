# frozen_string_literal: true

# pool.py for Dalli. It would repeat an increment whose reply was lost, so it gets one attempt.
require 'dalli'

Dalli.logger.level = Logger::FATAL
$stdout.sync = true
cache = Dalli::Client.new(ARGV.drop(1), failover: false, socket_timeout: 2, socket_max_failures: 1, down_retry_delay: 1)
$stdin.each_line do |line|
  verb, key, value = line.split
  case verb
  when 'get' then puts cache.get(key, raw: true) || 'none'
  when 'set' then puts cache.set(key, value, 3600, raw: true) ? 'ok' : 'error not stored'
  when 'add' then puts cache.add(key, value, 3600, raw: true) ? 'ok' : 'none'
  when 'incr' then puts cache.incr(key) || 'none'
  else
    cache.delete(key)
    puts 'ok'
  end
rescue Dalli::DalliError => e
  puts "error #{e.message.inspect}"
end
