"""Operations on the adapter's data as a whole: retention, the server ID and reset."""
